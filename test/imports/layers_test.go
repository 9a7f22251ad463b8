// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A layer is a set of folders. A package is in the layer of the longest folder that contains it.
type layer []string

const (
	assess     = "internal/diagnose/assess/"
	core       = "cniserver/internal/core/"
	guests     = "cniserver/internal/guests/"
	observers  = "cniserver/internal/observers/"
	controller = "controller/internal/"
	derive     = "controller/internal/derive/"
)

// layers lists the product's layers, lowest first. A package may import only from its own layer and lower ones.
var layers = []layer{
	// The base, the contract between the daemons, its readers, and the libraries.
	{"internal", "api", "models", "deploy", "internal/daemonapi/wire"},
	{"podnet"},
	{"internal/config", "internal/annotation", "internal/grants", "internal/installation", "internal/base/metrics/bynetwork", "internal/records"},
	{"internal/daemonapi"},
	{"internal/finding/objectrules"},
	{assess + "propose"},
	{assess + "siterules", assess + "startrules", assess + "droprules", assess + "kuberules"},
	{"internal/diagnose/assess"},
	{assess + "auditrules", assess + "healthrules", assess + "connrules"},
	{"dhcp", "vfio", "nbdb", "sbdb", "internal/diagnose/status", "internal/networks", "cniserver/watcher", "internal/policy"},

	// The node daemon's core, and its work for guests.
	{core + "cnierr", core + "fault", core + "netdev", core + "addqueue", guests + "takeover", guests + "adoption"},
	{core + "state"},
	{core + "cniresult", core + "reconcile", core + "sriov"},
	{core + "cnicall"},
	{core + "hooks", core + "podapi", core + "vswitch"},
	{core + "hostaddr", core + "podif", core + "portlimit"},
	{core + "links"},
	{core + "filter", core + "probe"},
	{core + "dhcpservers", core + "newaddress", core + "portsync"},
	{core + "leases"},
	{guests + "guestlease", core + "addplan", core + "conflicts"},
	{guests + "stations", core + "problems"},
	{core + "announce", core + "ipv6", core + "leasewatch", core + "static"},
	{guests + "guest"},
	{core + "attach"},

	// The node daemon's observers, and the package that connects them to the core.
	{observers + "capturing", observers + "drops", observers + "inspection", observers + "reachability", observers + "scheduling", observers + "starts"},
	{observers + "auditing", observers + "diag", observers + "findings"},
	{"cniserver"},

	// The controller.
	{controller + "collections", controller + "facts", controller + "object"},
	{controller + "acllog", controller + "problem", controller + "rowgroup"},
	{derive + "derivation"},
	{derive + "nbrows"},
	{derive + "derived"},
	{derive + "input"},
	{derive + "netdef"},
	{derive + "grants"},
	{derive + "arbiter"},
	{derive + "policyrows"},
	{derive + "learning"},
	{derive + "guests"},
	{derive + "portrows"},
	{derive + "switchrows"},
	{controller + "derive"},
	{controller + "ownership", "controller/services"},
	{"controller"},

	// The sources of Kubernetes objects, and the commands.
	{"internal/source", "informersource"},
	{"internal/diagnose/commands"},
	{"cmd"},
}

func TestLayerFaultsAreFound(t *testing.T) {
	got := layerFaults([]pkg{
		{ImportPath: module + "low/a", Imports: []string{"fmt", module + "low/b", module + "high"}},
		{ImportPath: module + "high", Imports: []string{module + "low/a"}},
		{ImportPath: module + "high/wire", Imports: []string{module + "high/c"}},
		{ImportPath: module + "lower"},
	}, []layer{{"low", "high/wire"}, {"high", "gone"}})
	want := []string{
		"a rule names the folder gone, which has no package of the product",
		"low/a imports high, which is in a higher layer",
		"high/wire imports high/c, which is in a higher layer",
		"lower is part of the product, but in no layer",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// layerFaults describes each folder without packages, each import from a higher layer, and each package that is in no layer.
func layerFaults(packages []pkg, layers []layer) []string {
	faults := emptyFolders(packages, slices.Concat(layers...))
	for _, p := range packages {
		own := layerOf(p.name(), layers)
		if own < 0 {
			faults = append(faults, p.name()+" is part of the product, but in no layer")
			continue
		}
		for _, path := range p.Imports {
			imported, ours := strings.CutPrefix(path, module)
			if ours && layerOf(imported, layers) > own {
				faults = append(faults, fmt.Sprintf("%s imports %s, which is in a higher layer", p.name(), imported))
			}
		}
	}
	return faults
}

// layerOf returns the index of a package's layer, or -1 if it is in none.
func layerOf(name string, layers []layer) int {
	index := -1
	longest := ""
	for i, folders := range layers {
		for _, folder := range folders {
			if isWithin(name, folder) && len(folder) > len(longest) {
				index = i
				longest = folder
			}
		}
	}
	return index
}
