// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// isNodeReport reports whether a fault is something that the node daemon must keep observing.
func isNodeReport(f finding.Finding) bool {
	row := finding.RowOf(f.Reason)
	isObserved := row.Rechecked == finding.ByNode || slices.Contains(placesAtSite, row.Place)
	return IsFault(f) && isObserved && row.Place != finding.PlaceCall && row.Place != finding.PlaceDaemon
}

// isControllerReport is isNodeReport for the controller. Its rejections of ports and addresses stay in force without it.
func isControllerReport(f finding.Finding) bool {
	row := finding.RowOf(f.Reason)
	return row.Rechecked == finding.ByController && row.Subject == finding.Network || f.Reason == podevent.PortNotBound
}

// outlastsDaemon reports whether an outage is certain to go on while its entry can't change, whatever has begun it.
func outlastsDaemon(f finding.Finding) bool {
	return f.Impact == finding.Outage && f.Reason == podevent.DHCPLeaseLost
}

// isStale reports whether what the daemon last wrote may be out of date.
func (p daemonProblem) isStale() bool {
	return !p.hasAnswered || len(p.failed.Only(dependency.APIRead, dependency.Node, dependency.APIWrite)) > 0
}

// obscures reports whether a recorded finding may be out of date, or a mere consequence of the problem.
func (p daemonProblem) obscures(f finding.Finding) bool {
	if f.Reason == p.Reason { // An ADD has failed because of the same problem.
		return true
	}
	if p.isOfController {
		return isControllerReport(f)
	}
	place := finding.RowOf(f.Reason).Place
	if f.Reason == podevent.InterfaceBroken { // An entry also has this reason for a port that OVN has not installed.
		place = finding.PlaceBinding
	}
	return p.isStale() && isNodeReport(f) || IsFault(f) && disturbs(p.failed, place)
}

// showsOutage reports whether the problem takes the place of an outage that is known to last.
func (p daemonProblem) showsOutage(f finding.Finding) bool {
	return p.obscures(f) && (outlastsDaemon(f) || f.Impact == finding.Outage && !p.isStale())
}

// Trusted returns those recorded findings of an attachment that can be believed, given its node's daemons. d may be nil.
func (d *Daemons) Trusted(node string, recorded []finding.Finding) []finding.Finding {
	for _, p := range d.problems(node) {
		recorded = slices.DeleteFunc(slices.Clone(recorded), p.obscures)
	}
	return recorded
}

// policyObstacles returns the failing dependencies that keep a change of policies or labels from reaching a node's ports.
func policyObstacles(node, controller dependency.States) dependency.States {
	return slices.Concat(
		controller.Only(dependency.APIRead, dependency.Node, dependency.Northbound, dependency.Southbound, dependency.Northd, dependency.Chassis),
		node.Only(dependency.OVSDatabase, dependency.VSwitchd, dependency.OVNController, dependency.Chassis),
	).Failing()
}

// PolicyDoubt says why policies may not be in force on a node as they are written, or returns "". d may be nil.
func (d *Daemons) PolicyDoubt(node string) string {
	for _, p := range d.problems(node) {
		if p.isOfController || len(policyObstacles(p.failed, nil)) > 0 {
			return p.Message()
		}
	}
	return ""
}
