// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// networkNode is one node in the check of a network.
type networkNode struct {
	CheckedNode
	network *comparedNetwork
	// pod stands in for a pod on the node, so that the rules of "trace pod" apply.
	pod *attachment
}

func (c *comparedNetwork) on(node CheckedNode) networkNode {
	e := c.Evidence
	e.Node, e.NodeError = node.Answer, node.Err
	if best := c.reaching[node.site().Peer]; best.site().Passes >= node.site().Passes+siterules.SizeMargin {
		e.WorkingNode = best.Name
	}
	pod := *c.whole
	pod.Evidence = &e
	pod.node = node.Name
	pod.silentNodes = c.silent[node.site().Peer] - 1
	return networkNode{node, c, &pod}
}

func (n networkNode) trace() NodeTrace {
	daemon := n.pod.placed(finding.PlaceDaemon, n.checkDaemon().showing(""))
	t := NodeTrace{Name: n.Name, Verdict: Skipped, Checks: []NetworkCheck{daemon}}
	switch {
	case daemon.Verdict == Skipped:
		return t
	case daemon.hasFailed() || n.Answer == nil:
	case !n.network.isLayer2() && n.ControlPlane && !n.Required && n.Answer.MappingError != "":
		t.Checks = append(t.Checks, n.pod.placed(finding.PlaceMapping, skipped("a control plane node without the bridge mapping").showing("none")))
		return t
	default:
		t.Checks = append(t.Checks, n.checkColumns()...)
	}
	if n.ZoneProblem != "" {
		zone := failed(podevent.ControllerNotReady, "%s", n.ZoneProblem).advise(finding.RowOf(podevent.ControllerNotReady).Step())
		t.Checks = append(t.Checks, n.pod.placed(finding.PlaceController, zone.showing("")))
	}
	t.Verdict = slices.MinFunc(t.Checks, func(a, b NetworkCheck) int { return CompareVerdicts(a.Verdict, b.Verdict) }).Verdict
	return t
}

func (n networkNode) checkColumns() (checks []NetworkCheck) {
	var earlier Results
	for _, column := range n.network.columns() {
		c := n.pod.placed(column.Place, column.run(n))
		c.IsConsequence = c.isFinding() && c.Place != finding.PlaceTunnel && c.followsFrom(earlier) // The tunnels have their own device.
		if c.Place == finding.PlaceUnicast && c.Verdict == Unknown && n.knowsNoPeer() && slices.ContainsFunc(checks, coversMissingPeer) {
			c.Verdict = Skipped
		}
		earlier = append(earlier, c.Result)
		if c.Impact == finding.Outage && c.Place != finding.PlaceServer && c.Place != finding.PlaceTunnel && n.isStandby() {
			c.Impact = finding.AtRisk // Its uplink carries nothing until a failover.
		}
		checks = append(checks, c)
	}
	return checks
}

func (n networkNode) knowsNoPeer() bool {
	return n.Answer.Reachability != nil && !n.site().Peer.IsValid()
}

// coversMissingPeer reports whether a check that would have found a host to ask has not passed. Without IPv4, a node tests unicast
// only in a workload's name, so the check of the router stands for the VLAN.
func coversMissingPeer(c NetworkCheck) bool {
	return c.Place == finding.PlaceRouter || (c.Place == finding.PlaceServer || c.Place == finding.PlaceGateway) && c.Verdict != OK && c.Verdict != Skipped
}

// isStandby reports whether another gateway node is known to have the uplink of a layer2 network.
func (n networkNode) isStandby() bool {
	uplink, _ := uplinkOf(n.pod)
	return n.network.isLayer2() && uplink != nil && uplink.Active() != nil && uplink.Active().Name != n.Name
}

func (n networkNode) checkDaemon() Result {
	daemon := lookAtDaemon(n.pod)
	failing := n.pod.nodeDaemon().dependencies.Failing()
	missing := failed(podevent.NodeDaemonNotReady, "the node has no pod of the node daemon").
		advise("check the nodeSelector and tolerations of its DaemonSet").withImpact(finding.Outage)
	switch {
	case n.Daemon == "" && n.network.hasWorkloadsOn(n.Name):
		return missing.alsoSeen("the network has workloads there: their leases may not be renewed, and no new one can start")
	case n.Daemon == "" && n.Required:
		return missing
	case n.Daemon == "":
		return skipped("the node has no pod of the node daemon, so no new pod there can attach to the network")
	case len(failing) > 0:
		return n.pod.nodeDaemon().failure(failing)
	case daemon.Verdict != OK:
		return daemon
	case n.Answer.VSwitchError != "":
		return lookAtVSwitch(n.pod)
	case n.Answer.PluginError != "":
		return warning(podevent.PluginNotInstalled, "the CNI plugin is not in the daemon's --cni-bin-dir: %s", n.Answer.PluginError).advise(installPlugin)
	}
	return daemon
}

func (n networkNode) checkMapping() NetworkCheck {
	switch {
	case n.needsNoVLAN():
		return notGatewayNode()
	case n.Answer.MappingError != "":
		return lookAtMapping(n.pod).advise("leave the node out with --selector, if it isn't meant to have the network").showing("none")
	case n.Answer.Bridge == "":
		return olderDaemon()
	}
	return lookAtMapping(n.pod).showing(n.Answer.Bridge)
}

// checkSite checks that the site answers by unicast to a workload's MAC address, and at the network's MTU.
func (n networkNode) checkSite() NetworkCheck {
	if n.Answer.MappingError != "" {
		return noMapping()
	}
	r := n.pod.placed(finding.PlaceGateway, lookAtGateway(n.pod).showing("")).Result
	if mtu := n.pod.placed(finding.PlaceMTU, lookAtMTU(n.pod).showing("")); r.Verdict == OK && mtu.Verdict != OK {
		r = mtu.Result
	}
	switch site := n.site(); {
	case site.Passes > 0:
		return r.showing(fmt.Sprint(site.Passes))
	case site.Silent:
		return r.showing("none")
	case r.hasFailed() && n.checkUplink().isFinding():
		r.Verdict = Skipped
	}
	return r.showing("")
}

func (n networkNode) checkPorts() NetworkCheck {
	switch usage := n.Answer.Ports; {
	case usage == nil && n.Answer.MappingError != "":
		return noMapping()
	case usage == nil && n.Answer.Network == nil:
		return olderDaemon()
	case usage == nil:
		return lookAtPortLimit(n.pod).showing("")
	case usage.Limit == 0:
		return lookAtPortLimit(n.pod).showing(fmt.Sprint(usage.Count))
	default:
		return lookAtPortLimit(n.pod).showing(fmt.Sprintf("%d/%d", usage.Count, usage.Limit))
	}
}

func (n networkNode) needsNoVLAN() bool {
	return n.network.isLayer2() && !n.network.isGatewayNode(n.Name)
}

// onVLAN returns what the node has found on the network's VLAN. If it hasn't looked, it returns nil and a result that says why.
func (n networkNode) onVLAN() (*evidence.NodeNetwork, NetworkCheck) {
	switch {
	case n.needsNoVLAN():
		return nil, notGatewayNode()
	case n.Answer.MappingError != "":
		return nil, noMapping()
	case n.Answer.Network == nil:
		return nil, olderDaemon()
	}
	return n.Answer.Network, NetworkCheck{}
}

func notGatewayNode() NetworkCheck { return skipped("not a gateway node").showing("") }

func noMapping() NetworkCheck { return skipped("the node has no bridge mapping").showing("") }

func olderDaemon() NetworkCheck {
	return unknown("not checked: the node daemon is older than this command").advise("upgrade the node daemon").showing("")
}
