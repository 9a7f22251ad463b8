// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// layout is the part of a diagnosis that depends on the network's topology.
type layout interface {
	// describe says where the network is.
	describe(conf *podnet.NetConf) string
	// moved says how the network differs from the one that the pod was attached to; "" if it doesn't.
	moved(conf *podnet.NetConf, n *evidence.Node) string
	// onNode returns the places that the pod's node needs for the network.
	onNode() []place
	// toServer returns the places from the logical switch to the DHCP server.
	toServer() []place
	// slowLeaseHint explains a first lease that has come late.
	slowLeaseHint() string
	// packets returns the packets that test an attachment with an address.
	packets(a *attachment) []Packet
	// needs returns what the site must provide.
	needs() []string
}

// layoutOf chooses the layout. A network whose configuration can't be read counts as localnet.
func layoutOf(e *evidence.Evidence) layout {
	conf := nadconfig.Read(podnet.NADName(e.NADKey), e.NADConfig, e.PluginType).Conf
	if conf == nil {
		return localnet{}
	}
	if e.Subject == nil {
		return layoutOn(conf, "")
	}
	node := e.Subject.Spec.NodeName
	if conf.Topology != podnet.TopologyLayer3 {
		return layoutOn(conf, node)
	}
	if subnet := subnetOfSubject(e, conf); subnet.IsValid() {
		conf = topology.WithNodeSubnets(conf, map[string]netip.Prefix{node: subnet})
	}
	return layoutOn(conf, node)
}

// subnetOfSubject returns the subnet that the controller has named for a pod's node, which the pod's NAD may lack. A failed ADD leaves no
// entry, but remembers the router through which it has asked. The result is the zero Prefix if neither says it.
func subnetOfSubject(e *evidence.Evidence, conf *podnet.NetConf) netip.Prefix {
	if subnet := nodesubnet.In(podnet.AnnotationKeyOf(e.Subject).Value(e.Subject), e.NADKey); subnet.IsValid() {
		return subnet
	}
	isListed := topology.NodeSubnet(conf, e.Subject.Spec.NodeName).IsValid() // The NAD may have been corrected since that ADD.
	if n := e.Node; !isListed && n != nil && !n.Attached && n.Add != nil && n.Add.DHCP != nil && n.Add.DHCP.Unanswered != nil {
		return n.Add.DHCP.Unanswered.Router.Subnet()
	}
	return netip.Prefix{}
}

// wiring returns the wiring of the attachment's network, with the router that its node really has.
func (a *attachment) wiring() evidence.Wiring {
	wiring := evidence.WiringOf(a.conf, a.node)
	if l, isOverlay := a.layout.(overlay); isOverlay {
		wiring.Router = l.router
	}
	return wiring
}

// layoutOn returns the layout of a network for the pods of a node, which is "" for the network as a whole.
func layoutOn(conf *podnet.NetConf, node string) layout {
	if router, ok := topology.RouterOf(conf, node); ok {
		return overlay{conf: conf, names: topology.OverlayOf(conf.Topology, conf.Name), router: router}
	}
	return localnet{}
}

// Needs returns what the site must provide for an attachment's network, as far as its configuration says.
func Needs(e evidence.Evidence) []string { return layoutOf(&e).needs() }

// localnet is the layout of a network whose physical network is on every node.
type localnet struct{}

func (localnet) describe(conf *podnet.NetConf) string {
	return evidence.SegmentName(conf.PhysicalNetworkName, conf.VLANID)
}

func (l localnet) moved(conf *podnet.NetConf, n *evidence.Node) string {
	if n.Topology == "" && (n.PhysicalNetwork == "" || n.PhysicalNetwork == conf.PhysicalNetworkName && n.VLAN == conf.VLANID) {
		return ""
	}
	return describeMove(n, l.describe(conf))
}

func (localnet) onNode() []place { return []place{{finding.PlaceMapping, checkMapping}} }

func (localnet) toServer() []place { return []place{{finding.PlaceServer, checkServers}} }

func (localnet) slowLeaseHint() string {
	return "a switch on the way may block a port for some time after it comes up: make it an edge port (portfast)"
}

func (localnet) needs() []string { return nil }

// describeMove says that a pod's network is no longer where it was at the ADD.
func describeMove(n *evidence.Node, now string) string {
	was := evidence.SegmentName(n.PhysicalNetwork, n.VLAN)
	if n.Topology != "" {
		was = "topology " + n.Topology
	}
	return "the pod was attached to " + was + ", but its network has moved to " + now
}
