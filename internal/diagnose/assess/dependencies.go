// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ErrNoNode says that a daemon can't be asked because its Node is deleted.
var ErrNoNode = errors.New("the Node object does not exist")

// These are groups of places at which a daemon's fault can look like somebody else's.
var (
	placesInOVN  = []string{finding.PlacePort, finding.PlaceBinding, finding.PlaceSecurity, finding.PlaceGatewayNode, finding.PlaceCheck}
	placesAtSite = []string{finding.PlaceGateway, finding.PlaceMTU, finding.PlaceHop, finding.PlaceRouter, finding.PlaceServer, finding.PlaceLease}
	placesOnPath = slices.Concat(placesInOVN, placesAtSite)
	// The port follows the entry, so an outdated entry makes OVN drop a workload's new address.
	placesOfEntry = slices.Concat(placesOnPath, []string{finding.PlaceAddress, finding.PlaceDrops})
	placesOfNode  = slices.Concat(placesOfEntry, []string{finding.PlaceNetwork, finding.PlaceController})
)

// A dependencyRule says what follows from the failure of a dependency.
type dependencyRule struct {
	name dependency.Name
	// place is that in a trace, and reason that in every output. Without them, the daemon's own apply.
	place, reason string
	// disturbs are the places at which a fault may be only a consequence.
	disturbs []string
	remedy   string
}

// dependencyRules has causes before their consequences, also across the two daemons.
var dependencyRules = []dependencyRule{
	{dependency.APIRead, "", "", placesOfEntry, "restore the daemon's access to the Kubernetes API"},
	{dependency.Node, "", "", placesOfNode, "if the Node was deleted, restart its kubelet to register it again; otherwise correct the daemon's --node-name or --zone"},
	{dependency.APIWrite, "", "", placesOfEntry, "correct what keeps the Kubernetes API from accepting the write"},
	{dependency.Northbound, finding.PlaceNorthbound, podevent.NorthboundUnavailable, placesInOVN, "check the database's ovsdb-server, and the controller's --nb"},
	{dependency.Southbound, finding.PlaceSouthbound, podevent.SouthboundUnavailable, placesInOVN, "check the database's ovsdb-server, and the controller's --sb"},
	{dependency.Northd, "", podevent.NorthdUnavailable, placesInOVN, "check ovn-northd and its log"},
	{dependency.OVSDatabase, finding.PlaceVSwitch, podevent.OpenVSwitchUnavailable, placesOnPath, "check the node's ovsdb-server and its log"},
	{dependency.VSwitchd, finding.PlaceVSwitch, podevent.OpenVSwitchUnavailable, placesOnPath, "check the node's ovs-vswitchd and its log"},
	{dependency.OVNController, "", podevent.OVNControllerUnavailable, placesOnPath,
		"check the node's ovn-controller and its log, and that the node reaches the database in external_ids:ovn-remote of Open vSwitch"},
	{dependency.Chassis, "", podevent.OVNControllerUnavailable, placesOnPath, "check the node's external_ids in Open vSwitch, and ovn-controller's log"},
	{dependency.StateDirectory, "", "", nil, "make the daemon's --state-dir writable, or free space on its disk"},
}

// ruleOf returns the rule of a dependency, and its position. One that this version doesn't know comes last.
func ruleOf(name dependency.Name) (dependencyRule, int) {
	if i := slices.IndexFunc(dependencyRules, func(r dependencyRule) bool { return r.name == name }); i >= 0 {
		return dependencyRules[i], i
	}
	return dependencyRule{name: name, remedy: "see the daemon's log"}, len(dependencyRules)
}

// ReasonOfDependency returns the reason that a node daemon has while one of its dependencies fails.
func ReasonOfDependency(name dependency.Name) string {
	rule, _ := ruleOf(name)
	return cmp.Or(rule.reason, podevent.NodeDaemonNotReady)
}

// SortFindings puts failed dependencies first, since they can cause faults on other nodes too, and then the worst findings.
func SortFindings(findings []finding.Finding) {
	rank := func(f finding.Finding) int {
		if f.Dependency == "" {
			return len(dependencyRules) + 1
		}
		_, position := ruleOf(dependency.Name(f.Dependency))
		return position
	}
	finding.SortByImpact(findings)
	slices.SortStableFunc(findings, func(a, b finding.Finding) int { return cmp.Compare(rank(a), rank(b)) })
}

// ofDependencies returns the finding of a daemon with one or more failed dependencies. It lacks its subject and impact.
func ofDependencies(reason, daemon string, failed dependency.States) finding.Finding {
	rule, _ := ruleOf(failed[0].Name)
	f := finding.Finding{Reason: cmp.Or(rule.reason, reason), Dependency: string(rule.name), Remedies: []finding.Remedy{{Text: rule.remedy}}}
	for _, s := range failed {
		text := fmt.Sprintf("%s %s: %s", daemon, s.Name.Problem(), s.LastError)
		f.Observations = append(f.Observations, finding.Observation{Text: text, Since: s.Since, Time: s.LastErrorTime})
		daemon = "it also"
	}
	return f
}

// disturbs reports whether a fault at a place may follow from one of some failed dependencies.
func disturbs(failed dependency.States, place string) bool {
	return slices.ContainsFunc(failed, func(s dependency.State) bool {
		rule, _ := ruleOf(s.Name)
		return slices.Contains(rule.disturbs, place)
	})
}

// dependenciesAfter returns what the error of a question shows about a daemon's dependencies.
func dependenciesAfter(err error) dependency.States {
	if !errors.Is(err, ErrNoNode) {
		return nil
	}
	return dependency.States{{Name: dependency.Node, Failing: true, LastError: err.Error()}}
}

// DescribeDependencies lists a daemon's dependencies, with the present error of each.
func DescribeDependencies(all dependency.States) (texts []string) {
	for _, s := range all {
		if s.Since.IsZero() && !s.Failing {
			texts = append(texts, fmt.Sprintf("%s ok", s.Name))
			continue
		}
		texts = append(texts, fmt.Sprintf("%s failed (%s)", s.Name, s.LastError))
	}
	return texts
}
