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
	node       = "cniserver/internal/"
	controller = "controller/internal/"
	derive     = "controller/internal/derive/"
)

// layers lists the product's layers, lowest first. A package may import only from its own layer and lower ones.
var layers = []layer{
	// The base, the contract between the daemons, its readers, and the libraries.
	{"internal", "api", "models", "deploy", "cniserver/wire"},
	{"podnet"},
	{"internal/config", "internal/annotation", "internal/installation", "internal/base/metrics/bynetwork", "internal/records", "internal/diagnose/tracerow"},
	{assess + "evidence"},
	{assess + "propose"},
	{assess + "siterules", assess + "leaserules", assess + "droprules"},
	{"internal/diagnose/assess"},
	{assess + "auditrules", assess + "healthrules", assess + "connrules"},
	{"internal/daemonapi/tracesocket", "dhcp", "vfio", "nbdb", "sbdb", "trace", "status", "networks", "cniserver/watcher", "controller/policy"},

	// The node daemon.
	{node + "cnierr", node + "fault", node + "netdev", node + "takeover", node + "adoption"},
	{node + "state"},
	{node + "cniresult", node + "reconcile", node + "sriov", node + "starts", node + "stations"},
	{node + "drops", node + "podapi", node + "vswitch"},
	{node + "hostaddr", node + "podif", node + "portlimit"},
	{node + "links"},
	{node + "filter", node + "probe"},
	{node + "dhcpservers", node + "portsync"},
	{node + "leases"},
	{node + "guestlease"},
	{node + "announce", node + "auditing", node + "capturing", node + "ipv6", node + "leasewatch", node + "offering", node + "reachability", node + "static"},
	{node + "diag", node + "guest"},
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
