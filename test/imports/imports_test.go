// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package imports checks which packages import which.
package imports

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/"

// cni starts the paths of the internal packages of cniserver.
const cni = "cniserver/internal/"

// derive starts the paths of the packages below controller/internal/derive.
const derive = "controller/internal/derive/"

// deriveLayers lists these packages, lowest first, and then derive itself. Each may import those before it.
var deriveLayers = []string{
	derive + "derivation", derive + "nbrows", derive + "outcome", derive + "input", derive + "netdef", derive + "grants",
	derive + "arbiter", derive + "policyrows", derive + "learning", derive + "guests", derive + "portrows", derive + "switchrows",
	"controller/internal/derive",
}

// topology is the internal part of podnet: who may import that may import it too.
const topology = "internal/config/topology"

// plaintext may be imported by every package, since each may have an output.
const plaintext = "internal/plaintext"

// vocabulary lists the packages of shared names, which every package may import.
var vocabulary = []string{"internal/config/trunk", "internal/health", "internal/config/granttext", "internal/podevent", "internal/plugintype", "internal/annotation/audit", "internal/annotation/entryproblem", "internal/annotation/nodeaddr", "internal/annotation/portaddr"}

// utilities lists the small helpers without imports from this module, which every package may import.
var utilities = []string{"internal/panics", "internal/net/segment", "internal/net/addrspan", "internal/backoff", "internal/namedport", "internal/net/eui64", "internal/net/nldump"}

// allowed lists what a package, and those below it, may import of this module. The rule with
// the longest matching path applies. Commands without a rule may import everything.
var allowed = map[string][]string{
	"controller":                    {"api/v1alpha1", "internal/annotation/entry", "internal/packed", "controller/internal/acllog", "controller/internal/derive", derive + "derivation", derive + "grants", derive + "input", derive + "learning", derive + "nbrows", derive + "outcome", "controller/internal/ownership", "controller/internal/problem", "controller/internal/rowgroup", "controller/internal/object", "controller/internal/collections", "nbdb", "sbdb", "podnet", "trace", "internal/unixsocket", "internal/metrics", "internal/config/selection", "internal/config/staticrange", "internal/records/adopted", "internal/records/storedlease"},
	"controller/internal/ownership": {"controller/internal/derive", derive + "input", derive + "nbrows", "controller/internal/rowgroup", "controller/internal/object", "controller/internal/collections", "controller/policy", "nbdb", "podnet"},
	"controller/internal/derive":    {"api/v1alpha1", "internal/annotation/entry", "internal/packed", "controller/internal/acllog", "controller/internal/facts", "controller/internal/problem", "controller/internal/rowgroup", "controller/internal/object", "controller/internal/collections", "controller/policy", "nbdb", "sbdb", "podnet", "trace", "internal/config/cudn", "internal/config/nadconfig", "internal/config/podnic", "internal/parse/spelling", "internal/config/selection", "internal/config/staticrange", "internal/records/adopted", "internal/records/storedlease"},
	"controller/internal/problem":   {"controller/internal/object", "controller/internal/collections"},
	"controller/internal/rowgroup":  {"controller/internal/object", "controller/policy", "podnet"},
	"controller/internal/fixture":   {"controller/internal/object", "sbdb"},
	"controller/internal":           {}, // facts, object, collections
	"controller/internal/acllog":    {"nbdb"},
	"controller/policy":             {"nbdb", "podnet"},
	"controller/services":           {"api/v1alpha1", "controller/internal/derive", derive + "derivation", "controller/internal/collections", "podnet", "internal/config/staticrange", "internal/records/adopted"},

	// The layers of the node daemon, lowest first. A new package there needs a rule of its own.
	"cniserver/internal": {},
	cni + "netdev":       {"dhcp", "internal/net/ipstack", "internal/net/rawlink", "internal/net/tcfilter"},
	cni + "cnierr":       {},
	cni + "fault":        {},
	cni + "state":        {cni + "cnierr", cni + "netdev", "cniserver/watcher", "dhcp", "internal/keylock", "internal/store", "podnet", "internal/net/framebudget", "internal/net/ifconfig", "internal/config/nadconfig"},
	cni + "reconcile":    {cni + "state"},
	cni + "cniresult":    {cni + "cnierr", cni + "netdev", cni + "state", "dhcp", "podnet"},
	cni + "sriov":        {cni + "state", "podnet"},
	cni + "podapi":       {cni + "cnierr", cni + "state", "cniserver/watcher", "dhcp", "podnet", "internal/config/podnic", "internal/config/selection", "internal/annotation/networkstatus", "internal/keylock"},
	cni + "vswitch":      {cni + "cnierr", cni + "netdev", cni + "state", "cniserver/wire", "dhcp", "internal/keylock", "internal/ovsdb", "models/ovs", "podnet"},
	cni + "podif":        {"internal/net/rawlink", cni + "cnierr", cni + "netdev", cni + "podapi", cni + "state", cni + "vswitch", "cniserver/wire", "dhcp", "podnet", "vfio", "internal/net/ifconfig", "internal/keylock", "internal/net/ether", "internal/net/vlantag"},
	cni + "filter":       {cni + "drops", cni + "netdev", cni + "podif", cni + "state", cni + "vswitch", "podnet", "internal/keylock"},
	cni + "portsync":     {cni + "filter", cni + "podapi", cni + "podif", cni + "reconcile", cni + "state", cni + "vswitch", "dhcp", "podnet"},
	cni + "leases":       {cni + "portsync", cni + "cnierr", cni + "cniresult", cni + "fault", cni + "netdev", cni + "podapi", cni + "podif", cni + "state", cni + "vswitch", "cniserver/watcher", "dhcp", "internal/net/dhcpidentity", "internal/keylock", "podnet", "vfio", "internal/config/podnic", "internal/config/selection", "internal/net/framebudget", "internal/net/neigh", "internal/net/rawlink"},
	cni + "ipv6":         {cni + "portsync", cni + "leases", cni + "netdev", cni + "podapi", cni + "podif", cni + "reconcile", cni + "state", cni + "vswitch", "cniserver/watcher", "dhcp", "podnet", "internal/net/framebudget", "internal/net/neigh", "internal/net/rawlink"},
	cni + "probe":        {cni + "podif", cni + "state", cni + "vswitch", "dhcp", "podnet", "internal/net/ether", "internal/net/neigh", "internal/net/rawlink"},
	cni + "takeover":     {"podnet"},
	cni + "adoption":     {cni + "takeover", "podnet"},
	cni + "stations":     {cni + "takeover", cni + "state", "cniserver/watcher", "dhcp", "podnet"},
	cni + "drops":        {cni + "reconcile", "internal/config/granttext", "internal/metrics", "internal/net/sampler", cni + "state", "cniserver/watcher", "dhcp", "podnet", "trace", "internal/config/selection"},
	cni + "guest":        {cni + "filter", cni + "portsync", cni + "probe", cni + "adoption", cni + "stations", "internal/net/ether", "internal/net/sampler", cni + "ipv6", cni + "leases", cni + "podapi", cni + "podif", cni + "state", cni + "vswitch", "cniserver/watcher", "dhcp", "podnet", "internal/net/framebudget", "internal/net/neigh", "internal/net/rawlink"},
	cni + "static":       {cni + "cnierr", cni + "podapi", cni + "podif", cni + "state", cni + "vswitch", "dhcp", "podnet", "internal/net/neigh", "internal/net/rawlink"},
	cni + "announce":     {cni + "podif", cni + "probe", "internal/net/neigh", cni + "reconcile", cni + "state", "dhcp", "podnet", "internal/net/framebudget", "internal/net/ether", "internal/net/rawlink"},
	cni + "auditing":     {cni + "drops", cni + "filter", cni + "podapi", cni + "podif", cni + "reconcile", cni + "state", "podnet", "internal/net/ether", "internal/net/framebudget", "internal/net/rawlink", "internal/net/sampler"},
	cni + "hostaddr":     {cni + "vswitch"},
	cni + "portlimit":    {cni + "state", cni + "vswitch", "podnet", "trace"},
	cni + "reachability": {cni + "probe", "internal/keylock", cni + "cnierr", cni + "podapi", cni + "podif", cni + "reconcile", cni + "state", cni + "vswitch", "dhcp", "podnet", "internal/net/ether", "internal/net/framebudget", "internal/net/neigh", "internal/net/rawlink"},
	cni + "diag":         {cni + "cnierr", cni + "reachability", cni + "filter", cni + "drops", cni + "portlimit", cni + "leases", cni + "podif", cni + "state", cni + "vswitch", "dhcp", "internal/keylock", "podnet", "trace", "internal/net/framebudget", "internal/config/selection", "internal/net/ether", "internal/net/neigh", "internal/net/rawlink"},
	cni + "cnitest":      {"internal/annotation/entry", "internal/annotation/entry/entrytest", cni + "state", "dhcp", "podnet", "vfio"},
	"cniserver": {
		cni + "announce", cni + "auditing", cni + "cnierr", cni + "cniresult", cni + "diag", cni + "portlimit", cni + "fault", cni + "drops", cni + "guest", cni + "hostaddr", cni + "ipv6", cni + "filter", cni + "portsync",
		cni + "leases", cni + "netdev", cni + "podapi", cni + "podif", cni + "reachability", cni + "reconcile", cni + "sriov", cni + "state", cni + "static", cni + "vswitch",
		"cniserver/wire", "dhcp", "internal/podend", "internal/net/framebudget", "internal/metrics", "internal/net/sampler", "internal/config/nadconfig", "internal/config/selection", "internal/store", "internal/unixsocket", "podnet", "trace", "vfio",
	},

	"cniserver/watcher":                {"dhcp", "podnet", "internal/net/dhcpecho", "internal/net/dhcpidentity", "internal/net/ether", "internal/net/sampler"},
	"cniserver/wire":                   {},
	"api":                              {},
	"networks":                         {"api/v1", "podnet", "internal/config/cudn"},
	"internal/config/cudn":             {"internal/config/nadconfig", "api/v1", "podnet", "internal/config/staticrange", "internal/parse/spelling"},
	"internal/config/staticrange":      {"internal/parse/jsonerr", "internal/config/granttext", "api/v1alpha1", "podnet", "internal/config/privileges"},
	"internal/config/privileges":       {"podnet", "internal/parse/spelling"},
	"internal/source/directory":        {"internal/keylock", "api/v1alpha1", "api/v1", "podnet", "internal/config/cudn", "internal/config/nadconfig", "controller/policy", "internal/records/adopted"},
	"nbdb":                             {"models/nb", "internal/nbschema", "internal/ovsdb"},
	"nbdb/hostclient":                  {},
	"sbdb":                             {"models/sb", "internal/ovsdb"},
	"internal/annotation/audit":        {"internal/annotation/entry", "podnet"},
	"internal/health":                  {"internal/annotation/entry"},
	"internal/annotation/entryproblem": {"internal/annotation/entry"},
	"cmd/internal/referencegen":        {"internal/podevent/catalog", "cniserver/wire"},
	"internal/records/storedlease":     {"podnet"},
	"internal/records/adopted":         {},
	"internal/backoff":                 {},
	"internal/net":                     {},
	"internal/net/rawlink":             {"internal/net/ether", "internal/net/framebudget"},
	"internal/net/sampler":             {"internal/net/ether"},
	"internal/net/tcfilter":            {},
	"internal/net/vlantag":             {"internal/net/ether", "internal/net/tcfilter"},
	"internal/net/framebudget":         {"internal/metrics"},
	"internal/net/neigh":               {"internal/net/ether", "internal/net/framebudget", "internal/net/rawlink"},
	"internal/podevent":                {},
	"internal/plugintype":              {},
	"internal/packed":                  {},
	plaintext:                          {},
	"dhcp":                             {"internal/net/dhcpecho", "internal/net/ether", "internal/store", "internal/ipamoption", "internal/metrics", "internal/net/framebudget", "internal/net/neigh", "internal/net/rawlink"},
	"dhcp/cnirpc":                      {"dhcp", "internal/keylock", "internal/ipamoption", "internal/unixsocket", "internal/net/framebudget", "internal/net/ifconfig", "internal/store", "internal/net/ether", "internal/net/rawlink"},
	"vfio":                             {"internal/net/ipstack", "internal/store", "internal/keylock", "internal/metrics"},
	"podnet":                           {"internal/parse/jsonkeys", "internal/ipamoption", "internal/parse/jsonerr", "internal/parse/spelling"},
	"internal/config/nadconfig":        {"internal/ipamoption", "podnet", "internal/parse/jsonkeys", "internal/parse/jsonobject", "internal/parse/jsonerr", "internal/parse/spelling"},
	"internal/config":                  {"podnet"},
	"internal/parse":                   {},
	"internal/annotation":              {"podnet"},
	"informersource":                   {"api/v1alpha1", "controller", "internal/source/kube"},
	"internal/source/kube":             {"api/v1alpha1", "internal/packed", "internal/config/selection", "podnet", "internal/records/adopted", "internal/records/storedlease"},
	"trace":                            {"internal/config/cudn", "internal/config/nadconfig", "podnet", "internal/annotation/leaseend", "internal/config/selection", "internal/records/adopted", "internal/podend"},
	"status":                           {"podnet", "internal/annotation/leaseend", "internal/config/podnic", "internal/records/adopted", "internal/podend"},
	"models/generate":                  {"internal/nbschema"},
	"models":                           {},
	"internal":                         {"internal/metrics"},
	"cmd/internal":                     {},
	"deploy/valuesdoc":                 {},
	"deploy/crds":                      {},
	"internal/installation":            {"podnet", "deploy/crds", "internal/records/adopted", "internal/records/storedlease"},
	"cmd/internal/preflight":           {"internal/config/cudn", "internal/config/nadconfig", "podnet", "internal/installation"},
	"cmd/internal/netcheck":            {"podnet", "trace"},
	"cmd/internal/cli":                 {"internal/podend", "api/v1", "api/v1alpha1", "internal/config/granttext", "internal/config/staticrange", "cniserver/wire", "internal/config/cudn", "cmd/internal/netcheck", "internal/installation", "internal/source/kube", "internal/config/nadconfig", "internal/source/directory", "internal/ovsdb", "internal/config/podnic", "cmd/internal/preflight", "podnet", "status", "trace", "internal/records/adopted"},
	"internal/config/selection":        {"internal/config/granttext", "podnet", "internal/config/privileges", "internal/parse/jsonobject", "internal/config/nadconfig", "internal/parse/spelling"},
	"internal/store":                   {"internal/keylock"},
	"test":                             {"test/image", "test/lab", "test/poll", "test/testenv", "test/site", "test/kube", "test/kubevirt", "test/kubelet", "test/shipped", "internal/net/vlantag"},
	"test/site":                        {"test/lab", "test/poll", "test/testenv", "test/kube", "test/kubevirt", "test/shipped", "podnet"},
	"test/bench":                       {"internal/net/ether", "api/v1alpha1", "test/poll", "test/bench/figures", "test/bench/session", "test/bench/times", "test/lab", "test/site", "test/shipped", "test/kube", "test/kubevirt", "test/ovnkube", "controller", "nbdb", "internal/source/kube", "internal/records/storedlease", "dhcp", "podnet", "internal/net/ether"}, // it acts as a guest
	"test/vfio":                        {"test/vfio/card", "test/shipped"},
	"cmd/ovn-k8s-cni-overlay":          {"cniserver/wire"},

	"internal/annotation/entry":         {"internal/annotation/entry", "podnet"},
	"internal/annotation/networkstatus": {"internal/parse/jsonobject"},
	"internal/config/podnic":            {"podnet", "internal/annotation/networkstatus"},
}

// forbidden lists what a package must not depend on, not even indirectly, by the start of the
// dependency's path.
var forbidden = map[string][]string{
	"cmd/ovn-k8s-cni-overlay": {"k8s.io/", "github.com/ovn-org/libovsdb", "github.com/vishvananda/netlink"},
	"cmd/ovn-dhcp-ipam":       {"github.com/ovn-org/libovsdb/client", "testing"},
	"dhcp":                    {"k8s.io/"},
	"api/v1":                  {"k8s.io/api/", "k8s.io/client-go", module + "podnet"},
	"cniserver/wire":          {"k8s.io/", "github.com/ovn-org/libovsdb"},
	"cniserver":               {module + "models/nb", module + "models/sb", module + "nbdb", module + "sbdb"},
}

type pkg struct {
	ImportPath    string
	Imports, Deps []string
}

// TestImports checks every package against allowed and forbidden.
func TestImports(t *testing.T) {
	packages := list(t)
	for _, p := range packages {
		name := strings.TrimPrefix(p.ImportPath, module)
		rule, ok := ruleOf(name)
		if !ok {
			if !strings.HasPrefix(name, "cmd/") {
				t.Errorf("%s: no import rule for it", name)
			}
			continue
		}
		for _, path := range p.Imports {
			imported, ours := strings.CutPrefix(path, module)
			if layer := slices.Index(deriveLayers, name); layer > 0 && slices.Contains(deriveLayers[:layer], imported) {
				continue
			}
			if imported == topology {
				imported = "podnet"
			}
			if ours && imported != name && imported != plaintext && !slices.Contains(vocabulary, imported) && !slices.Contains(utilities, imported) && !slices.Contains(allowed[rule], imported) {
				t.Errorf("%s imports %s", name, imported)
			}
		}
	}
	for _, p := range packages {
		name := strings.TrimPrefix(p.ImportPath, module)
		for _, prefix := range forbidden[name] {
			for _, dep := range p.Deps {
				if strings.HasPrefix(dep, prefix) {
					t.Errorf("%s depends on %s", name, dep)
				}
			}
		}
	}
}

// ruleOf returns the longest path with a rule that a package is in.
func ruleOf(name string) (string, bool) {
	for path := name; path != ""; {
		if _, ok := allowed[path]; ok {
			return path, true
		}
		i := strings.LastIndex(path, "/")
		if i < 0 {
			break
		}
		path = path[:i]
	}
	return "", false
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var packages []pkg
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		err := d.Decode(&p)
		if errors.Is(err, io.EOF) {
			return packages
		}
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}
