// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// OfPortUsage returns the risks that follow from the number of a node's ports on a segment.
func OfPortUsage(node, segment string, u *evidence.PortUsage) (findings []finding.Finding) {
	for _, r := range []Result{judgePortCount(*u), judgeBacklog(*u)} {
		if r.isFinding() {
			r.Subject = finding.Subject{Kind: finding.Segment, Node: node, Segment: segment}
			findings = append(findings, r.withImpact(finding.AtRisk).Finding)
		}
	}
	return findings
}

const movePods = "move pods on this VLAN or overlay to other nodes; docs/reference/limits.md explains the limit and the node daemon's --max-ports"

func checkPortLimit(a *attachment) Result {
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.add != nil && a.add.NodeFull:
		return a.addFailure()
	case a.Node.Ports == nil:
		return unknown("the node's daemon has not counted its ports")
	}
	r, backlog := judgePortCount(*a.Node.Ports), judgeBacklog(*a.Node.Ports)
	switch {
	case !backlog.isFinding():
	case r.isFinding():
		r = r.alsoSeen("%s", backlog.Message())
		r.Remedies[0].Text += "; " + backlog.Advice()
	default:
		backlog.Observations = slices.Concat(r.Observations, backlog.Observations)
		r = backlog
	}
	return r.withImpact(finding.AtRisk)
}

func judgeBacklog(u evidence.PortUsage) Result {
	if u.Backlog == nil {
		return Result{}
	}
	return warning(podevent.NodeBacklogTooSmall, "%s", u.Backlog.Problem()).advise(u.Backlog.Remedy())
}

// judgePortCount warns from 90% of an enforced limit on. A limit that is not enforced is itself only a warning.
func judgePortCount(u evidence.PortUsage) Result {
	usage := fmt.Sprintf("%d of %d ports in use, including any share of routers and uplinks (%s)", u.Count, u.Limit, u.Origin)
	if !u.Enforced {
		usage = fmt.Sprintf("%d in use, with no limit enforced (%s)", u.Count, u.Origin)
	}
	switch {
	case u.Limit == 0, u.Count < u.Limit && (!u.Enforced || 10*u.Count < 9*u.Limit):
		return ok("%s", usage)
	case !u.Enforced:
		return warning(podevent.ManyPortsOnNode, "%s; with this many ports, Open vSwitch may drop broadcasts", usage).advise(movePods)
	case u.Count < u.Limit:
		return warning(podevent.ManyPortsOnNode, "%s; the node will refuse pods beyond the limit", usage).advise(movePods)
	case u.Count == u.Limit:
		return warning(podevent.ManyPortsOnNode, "%s; the node refuses further pods", usage).advise(movePods)
	}
	return failed(podevent.ManyPortsOnNode, "%s; Open vSwitch may be dropping broadcasts for all of them", usage).advise(movePods)
}
