// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Layout abstracts the differences between the topologies, except for the names of their
// rows, which are in package topology.
type Layout interface {
	NetworkLayout
	PortLayout
	AddressLayout
}

// NetworkLayout is the part of a Layout that is about the network as a whole.
type NetworkLayout interface {
	// whyUnsupported says why this installation can't have the network; "" if it can.
	whyUnsupported() string
	// disruptiveSubnetChange describes how the configuration would change the known subnets in a way that running pods
	// can't follow, and until when. It is "" if it wouldn't. The known settings must not be those of another topology.
	disruptiveSubnetChange(known netsettings.Settings) string
	// SiteRows returns the network's switch, and the rows that join it to the physical network.
	SiteRows(pods nbdb.Switch) derived.Outcome
	// HasNodePorts reports whether a node daemon needs a logical port of its own to send packets on the network.
	HasNodePorts() bool
	// NodesWithEarlyPort returns the nodes that get such a port before their first pod.
	NodesWithEarlyPort() []string
}

// PortLayout is the part of a Layout that shapes the rows of a pod's port.
type PortLayout interface {
	// AddPortIDs adds the topology's own keys to the external_ids of a pod's port.
	AddPortIDs(ids map[string]string)
	// DisabledPortAddresses returns the value of the addresses column for a disabled port.
	DisabledPortAddresses() []string
	// LearnsLocations reports whether the frames for a MAC address that no port lists go only to the node that has last
	// sent from it.
	LearnsLocations() bool
}

// AddressLayout is the part of a Layout that says which addresses pods may use.
type AddressLayout interface {
	// CheckMAC and CheckAddress return an error for an address that no pod on the network may use.
	CheckMAC(mac string) error
	CheckAddress(a netip.Addr) error
	// GatewayAndServer returns the addresses of the gateway and the DHCP server, if they are known without a lease.
	GatewayAndServer() []netip.Addr
	// Subnets returns the subnets of the network's link and uplink, if they are known without a lease.
	Subnets() []netip.Prefix
}

// localnetLayout holds what is specific to the localnet topology, in which the switch is connected to the physical
// network on every node.
type localnetLayout struct {
	nets *Networks
	conf *podnet.NetConf // nil if it is not known
}

func (localnetLayout) whyUnsupported() string          { return "" }
func (localnetLayout) AddPortIDs(map[string]string)    {}
func (localnetLayout) DisabledPortAddresses() []string { return nil }
func (localnetLayout) GatewayAndServer() []netip.Addr  { return nil }
func (localnetLayout) HasNodePorts() bool              { return false }
func (localnetLayout) NodesWithEarlyPort() []string    { return nil }
func (localnetLayout) LearnsLocations() bool           { return true }

func (localnetLayout) disruptiveSubnetChange(netsettings.Settings) string { return "" }

func (l localnetLayout) CheckMAC(mac string) error {
	if l.conf == nil {
		return nil
	}
	return l.nets.checkReservedMAC(nbrows.VLANOf(l.conf), mac)
}

func (l localnetLayout) CheckAddress(a netip.Addr) error {
	if l.conf == nil {
		return nil
	}
	return l.nets.checkNodeIP(nbrows.VLANOf(l.conf), a)
}

func (l localnetLayout) Subnets() []netip.Prefix {
	if l.conf == nil {
		return nil
	}
	return l.nets.nodeSubnetsOn(nbrows.VLANOf(l.conf))
}

func (l localnetLayout) SiteRows(pods nbdb.Switch) derived.Outcome {
	port := localnetPort(podnet.LocalnetPortName(l.conf.Name), pods.Name, l.conf)
	return derived.Outcome{Rows: nbdb.Rows{Switches: []nbdb.Switch{pods}, Ports: []nbdb.Port{port}}}
}

// localnetPort returns the port that joins a switch to a configuration's physical network.
func localnetPort(name, switchName string, conf *podnet.NetConf) nbdb.Port {
	return nbdb.Port{
		Name:       name,
		Switch:     switchName,
		Type:       nbrows.TypeLocalnet,
		Addresses:  []string{nbrows.UnknownAddress},
		Options:    map[string]string{nbrows.OptionNetworkName: conf.PhysicalNetworkName},
		Tag:        conf.VLANID,
		TagRequest: conf.VLANID,
	}
}

// RouterPeerPort returns the port that joins a switch to a router's port.
func RouterPeerPort(name, switchName, routerPort string, ids map[string]string) nbdb.Port {
	return nbdb.Port{
		Name:        name,
		Switch:      switchName,
		Type:        "router",
		Addresses:   []string{"router"},
		Options:     map[string]string{"router-port": routerPort},
		ExternalIDs: ids,
	}
}

// LayoutOf returns the topology-specific rules of a network with a valid configuration, for this zone.
func (nets *Networks) LayoutOf(conf *podnet.NetConf) Layout {
	return nets.newLayout(conf, nets.objects.OwnNode)
}

// LayoutOfPort returns the topology-specific rules of a port's network, for the node of its pod. If the port's NAD is not
// served, the result imposes no restrictions.
func (nets *Networks) LayoutOfPort(k rowgroup.Key) Layout {
	conf := nets.NADStatusOfPort(k).Conf
	if conf == nil {
		return localnetLayout{}
	}
	return nets.newLayout(conf, func() string {
		if p := nets.objects.Pods.Get(k.PodName()); p != nil {
			return p.Node
		}
		return nets.objects.OwnNode()
	})
}

// newLayout chooses the layout of a configuration. It calls node only if the layout differs between nodes, because
// rows are derived again whenever a fact that they have read changes.
func (nets *Networks) newLayout(conf *podnet.NetConf, node func() string) Layout {
	if conf.Topology == podnet.TopologyLayer3 {
		return nets.layer3Layout(conf, node())
	}
	router, ok := topology.RouterOf(conf, "")
	if !ok {
		return localnetLayout{nets, conf}
	}
	layout := layer2Layout{nets: nets, conf: conf, names: topology.Layer2(conf.Name), router: router}
	if nets.objects.HasZones() {
		return zonedLayer2Layout{layout}
	}
	return layout
}
