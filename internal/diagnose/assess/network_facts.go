// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NetworkFacts is what is known about a network before its nodes are asked.
type NetworkFacts struct {
	// Evidence has the NAD and the controller's answer. Its Question is the one for the controller.
	evidence.Evidence
	// Source names the object that Conf is from.
	Source string
	Conf   *podnet.NetConf
	// Gateway is a host on the VLAN that the user has named; the zero Addr for none.
	Gateway netip.Addr
	// Daemons is the zero value if nothing is known about their pods.
	Daemons Daemons
}

// CheckedNode is a node to check, and its answer.
type CheckedNode struct {
	// Name is the node's name. For a daemon that is asked by its socket, it is the socket until the daemon has answered.
	Name string
	// Daemon is the daemon's pod or socket; "" if the node has no daemon.
	Daemon string
	// Required says that the user has named the node, so it must have the network.
	Required bool
	// ControlPlane says that a taint keeps workloads off the node, because it is part of the control plane.
	ControlPlane bool
	// ZoneProblem says what is wrong with the controller of the node's own zone; "" for nothing.
	ZoneProblem string
	// Answer is nil if the daemon was not asked or has not answered. Err says why.
	Answer *evidence.Node
	Err    error
}

// Rejected reports whether the controller rejects the network, or serves another type.
// No frame is sent for such a network, since its NAD may name a VLAN that its pods would never reach.
func (n *NetworkFacts) Rejected() bool {
	return n.Controller != nil && len(n.Controller.NADProblems) > 0 || otherType(n.Evidence) != ""
}

// vlan names the VLAN of a localnet network, or that of a layer2 network's uplink.
func (n *NetworkFacts) vlan() string {
	return evidence.SegmentName(n.Conf.PhysicalNetworkName, n.Conf.VLANID)
}

func (n *NetworkFacts) isLayer2() bool { return n.Overlay != nil }

func (n *NetworkFacts) isGatewayNode(node string) bool {
	return n.isLayer2() && slices.Contains(n.Conf.DHCP.Relay.Nodes, node)
}

// fromController returns the controller's description of the network; nil if it has given none.
func (n *NetworkFacts) fromController() *evidence.ControllerNetwork {
	if n.Controller == nil {
		return nil
	}
	return n.Controller.Network
}

func (n *NetworkFacts) hasStaticRanges() bool {
	return n.fromController() != nil && n.fromController().Static
}

func (n *NetworkFacts) hasWorkloadsOn(node string) bool {
	return n.fromController() != nil && slices.Contains(n.fromController().WorkloadNodes, node)
}

// lacksNodePort reports whether a node is known to have no port of its own on a layer2 network.
func (n *NetworkFacts) lacksNodePort(node string) bool {
	return n.isLayer2() && n.fromController() != nil && !slices.Contains(n.fromController().NodePorts, node)
}

// neighbor returns the host on the VLAN that nodes send an ARP probe to; the zero Addr for none.
func (n *NetworkFacts) neighbor() netip.Addr {
	switch {
	case n.Gateway.IsValid():
		return n.Gateway
	case n.isLayer2():
		return n.Overlay.Hop
	case n.fromController() != nil:
		return n.fromController().Gateway
	}
	return netip.Addr{}
}

// QuestionFor returns the question for a node.
func (n *NetworkFacts) QuestionFor(node string) evidence.Question {
	q := n.Question
	q.Network = &evidence.NetworkQuestion{Name: n.Conf.Name, NoNodePort: n.lacksNodePort(node), Neighbor: n.neighbor(), MTU: n.Conf.MTU}
	if n.isGatewayNode(node) {
		q.PhysicalNetwork = n.Conf.PhysicalNetworkName
		q.VLAN = n.Conf.VLANID
	}
	return q
}

// servers returns the DHCP servers that have answered the node.
func (n CheckedNode) servers() []evidence.Server {
	if n.Answer == nil {
		return nil
	}
	return n.Answer.Servers.Servers
}

func (n CheckedNode) hasOffer() bool { return len(offersOf(n.servers())) > 0 }

// found returns the part of the node's answer that daemons of previous releases lack; the zero value if there is none.
func (n CheckedNode) found() evidence.NodeNetwork {
	if n.Answer == nil || n.Answer.Network == nil {
		return evidence.NodeNetwork{}
	}
	return *n.Answer.Network
}

// neighbors returns the other hosts that have answered the node.
func (n CheckedNode) neighbors() []netip.Addr { return n.found().Neighbors }

// site returns the result of the node's test of the way to the site; the zero value if there is none.
func (n CheckedNode) site() evidence.Reachability {
	if n.Answer == nil || n.Answer.Reachability == nil {
		return evidence.Reachability{}
	}
	return *n.Answer.Reachability
}

// LeftOut returns the nodes that have asked in vain for a reply that another node has got.
func (n *NetworkFacts) LeftOut(nodes []CheckedNode) (out []*CheckedNode) {
	serverReplies := slices.ContainsFunc(nodes, func(node CheckedNode) bool { return len(node.servers()) > 0 })
	serverOffers := slices.ContainsFunc(nodes, CheckedNode.hasOffer)
	neighborReplies := slices.ContainsFunc(nodes, func(node CheckedNode) bool { return len(node.neighbors()) > 0 })
	for i, node := range nodes {
		if node.Answer == nil || node.Answer.VSwitchError != "" {
			continue
		}
		onVLAN := node.Answer.Bridge != ""
		hasSurveyed := onVLAN
		if n.isLayer2() {
			hasSurveyed = !n.lacksNodePort(node.Name)
		}
		lacksServer := hasSurveyed && len(node.servers()) == 0
		lacksNeighbor := onVLAN && len(node.neighbors()) == 0 && (n.isLayer2() || lacksServer)
		lacksOffer := hasSurveyed && !node.hasOffer()
		if serverReplies && lacksServer || serverOffers && lacksOffer || neighborReplies && lacksNeighbor {
			out = append(out, &nodes[i])
		}
	}
	return out
}
