// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
)

// A prohibition forbids dependencies that the order of layers would allow.
type prohibition struct {
	// folders contain the packages that it applies to. Without any, it applies to the whole product.
	folders []string
	// except contain packages that it doesn't apply to.
	except []string
	// banned are full import paths. Each includes the packages below it.
	banned []string
	// allowsIndirect lets the packages use a library that imports a banned package.
	allowsIndirect bool
	reason         string
}

const (
	libovsdb = "github.com/ovn-org/libovsdb"
	netlink  = "github.com/vishvananda/netlink"
)

var observersAndDiagnosis = []string{module + "cniserver/internal/observers", module + "internal/diagnose"}

var prohibitions = []prohibition{
	{
		except:         []string{"cniserver/internal/core/netdev"}, // DisableChecksumOffload has the reason.
		banned:         []string{"unsafe"},
		allowsIndirect: true,
		reason:         "the daemons are privileged, so the layout of the kernel's structures is left to well-tested libraries",
	},
	{
		banned: []string{"github.com/safchain/ethtool"},
		reason: "up to v0.7.0, it lets the kernel write to a stack that may have moved",
	},
	{
		folders: []string{"cniserver"},
		banned:  []string{module + "nbdb", module + "sbdb", module + "models/nb", module + "models/sb"},
		reason:  "the node daemon has no access to OVN's databases",
	},
	{
		folders: []string{"controller"},
		banned:  []string{module + "cniserver", module + "dhcp", module + "vfio", module + "models/ovs", netlink},
		reason:  "the controller has no access to any node",
	},
	{
		folders:        []string{"controller"},
		banned:         []string{module + "internal/ovsdb", module + "models"},
		allowsIndirect: true,
		reason:         "the controller reaches OVN only through nbdb and sbdb, which tests replace by fakes",
	},
	{
		except: []string{"cmd", "cniserver", "internal/diagnose"},
		banned: []string{module + "internal/diagnose"},
		reason: "the diagnosis only explains, so the controller and the libraries can be read and used without it",
	},
	{
		folders: []string{"cniserver/internal/core", "cniserver/internal/guests", "cniserver/watcher", "internal/daemonapi/wire"},
		banned:  observersAndDiagnosis,
		reason:  "the node's core reaches its observers only through package hooks, so that it can be read and run without them",
	},
	{
		folders: []string{"internal/diagnose/assess", "internal/diagnose/status"},
		banned:  []string{module + "dhcp", module + "vfio", libovsdb},
		reason:  "a diagnosis judges only what the daemons and the API report, so that it can run anywhere",
	},
	{
		folders: []string{"cmd/ovn-k8s-cni-overlay", "internal/daemonapi/wire"},
		banned:  []string{"k8s.io", libovsdb, netlink},
		reason:  "the shim starts for every CNI call, so it has to stay small",
	},
	{
		folders: []string{"cmd", "internal/diagnose/commands"},
		banned:  []string{libovsdb + "/client"},
		reason:  "the commands use the connection in internal/ovsdb, and libovsdb's client is only for programs that embed the controller",
	},
	{
		folders: []string{"cmd", "internal/diagnose/commands"},
		banned:  []string{"testing"},
		reason:  "the support for tests must not be shipped",
	},
	{
		folders: []string{"dhcp", "vfio"},
		banned:  []string{"k8s.io"},
		reason:  "programs can use these libraries without Kubernetes",
	},
	{
		folders: []string{"api"},
		banned:  []string{"k8s.io/api", "k8s.io/client-go"},
		reason:  "a program that needs only the API's types should need only apimachinery",
	},
}

func TestProhibitionFaultsAreFound(t *testing.T) {
	packages := []pkg{
		{ImportPath: module + "a/b", Imports: []string{"net/http"}, Deps: []string{"net/http", "unsafe"}},
		{ImportPath: module + "c", Imports: []string{"unsafe"}, Deps: []string{"unsafe"}},
	}
	for name, test := range map[string]struct {
		rule   prohibition
		faults int
	}{
		"import by another folder":   {prohibition{folders: []string{"c"}, banned: []string{"net"}}, 0},
		"import below both folders":  {prohibition{folders: []string{"a"}, banned: []string{"net"}}, 1},
		"direct and indirect import": {prohibition{banned: []string{"unsafe"}}, 2},
		"indirect import is allowed": {prohibition{banned: []string{"unsafe"}, allowsIndirect: true}, 1},
		"exception":                  {prohibition{except: []string{"c"}, banned: []string{"unsafe"}}, 1},
		"package that nobody uses":   {prohibition{banned: []string{"testing"}}, 0},
		"folder without packages":    {prohibition{folders: []string{"gone"}, banned: []string{"net"}}, 1},
		"path without the module":    {prohibition{banned: []string{"a/b"}}, 1},
	} {
		if got := prohibitionFaults(packages, []prohibition{test.rule}); len(got) != test.faults {
			t.Errorf("%s: got %q, want %d faults", name, got, test.faults)
		}
	}
}

// prohibitionFaults describes each package that breaks a rule, and each path in a rule that can match nothing.
func prohibitionFaults(packages []pkg, rules []prohibition) []string {
	var faults []string
	for _, rule := range rules {
		faults = append(faults, emptyFolders(packages, rule.folders)...)
		for _, path := range rule.banned {
			if !canBeImported(packages, path) {
				faults = append(faults, "a rule bans "+path+", which doesn't exist")
			}
		}
		for _, p := range packages {
			if path := rule.bannedDependency(p); path != "" {
				faults = append(faults, fmt.Sprintf("%s must not depend on %s: %s", p.name(), path, rule.reason))
			}
		}
	}
	return faults
}

// bannedDependency returns the first of a package's dependencies that the rule forbids, or "".
func (rule prohibition) bannedDependency(p pkg) string {
	if len(rule.folders) > 0 && !isWithin(p.name(), rule.folders...) {
		return ""
	}
	if isWithin(p.name(), rule.except...) {
		return ""
	}
	if rule.allowsIndirect {
		return firstWithin(p.Imports, rule.banned...)
	}
	return firstWithin(p.Deps, rule.banned...)
}

// firstWithin returns the first path that is within one of the folders, or "".
func firstWithin(paths []string, folders ...string) string {
	for _, path := range paths {
		if isWithin(path, folders...) {
			return path
		}
	}
	return ""
}

// canBeImported reports whether one of the packages depends on something within a path, or Go finds a package there.
func canBeImported(packages []pkg, path string) bool {
	isUsed := slices.ContainsFunc(packages, func(p pkg) bool { return firstWithin(p.Deps, path) != "" })
	return isUsed || exec.Command("go", "list", "-find", path).Run() == nil
}
