// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// topologyLayout abstracts the differences between the localnet and layer2 topologies, except for the names of their
// rows, which are in package topology.
type topologyLayout interface {
	// whyUnsupported says why this installation can't have the network; "" if it can.
	whyUnsupported() string
	// siteRows returns the network's switch, and the rows that join it to the physical network.
	siteRows(pods nbdb.Switch) Outcome
	// addPortIDs adds the topology's own keys to the external_ids of a pod's port.
	addPortIDs(ids map[string]string)
	// disabledPortAddresses returns the value of the addresses column for a disabled port.
	disabledPortAddresses() []string
	// checkMAC and checkAddress return an error for an address that no pod on the network may use.
	checkMAC(mac string) error
	checkAddress(a netip.Addr) error
	// gatewayAndServer returns the addresses of the gateway and the DHCP server, if they are known without a lease.
	gatewayAndServer() []netip.Addr
	// subnets returns the subnets of the network's link and uplink, if they are known without a lease.
	subnets() []netip.Prefix
	// hasNodePorts reports whether a node daemon needs a logical port of its own to send packets on the network.
	hasNodePorts() bool
	// learnsLocations reports whether the frames for a MAC address that no port lists go only to the node that has last
	// sent from it.
	learnsLocations() bool
}

// localnetLayout holds what is specific to the localnet topology, in which the switch is connected to the physical
// network on every node.
type localnetLayout struct {
	nets *networks
	conf *podnet.NetConf // nil if it is not known
}

func (localnetLayout) whyUnsupported() string          { return "" }
func (localnetLayout) addPortIDs(map[string]string)    {}
func (localnetLayout) disabledPortAddresses() []string { return nil }
func (localnetLayout) gatewayAndServer() []netip.Addr  { return nil }
func (localnetLayout) hasNodePorts() bool              { return false }
func (localnetLayout) learnsLocations() bool           { return true }

func (l localnetLayout) checkMAC(mac string) error {
	if l.conf == nil {
		return nil
	}
	return l.nets.checkReservedMAC(vlanOf(l.conf), mac)
}

func (l localnetLayout) checkAddress(a netip.Addr) error {
	if l.conf == nil {
		return nil
	}
	return l.nets.checkNodeIP(vlanOf(l.conf), a)
}

func (l localnetLayout) subnets() []netip.Prefix {
	if l.conf == nil {
		return nil
	}
	return l.nets.nodeSubnetsOn(vlanOf(l.conf))
}

func (l localnetLayout) siteRows(pods nbdb.Switch) Outcome {
	port := localnetPort(podnet.LocalnetPortName(l.conf.Name), pods.Name, l.conf)
	return Outcome{Rows: nbdb.Rows{Switches: []nbdb.Switch{pods}, Ports: []nbdb.Port{port}}}
}

// localnetPort returns the port that joins a switch to a configuration's physical network.
func localnetPort(name, switchName string, conf *podnet.NetConf) nbdb.Port {
	return nbdb.Port{
		Name:       name,
		Switch:     switchName,
		Type:       typeLocalnet,
		Addresses:  []string{unknownAddress},
		Options:    map[string]string{optionNetworkName: conf.PhysicalNetworkName},
		Tag:        conf.VLANID,
		TagRequest: conf.VLANID,
	}
}

// routerPeerPort returns the port that joins a switch to a router's port.
func routerPeerPort(name, switchName, routerPort string, ids map[string]string) nbdb.Port {
	return nbdb.Port{
		Name:        name,
		Switch:      switchName,
		Type:        "router",
		Addresses:   []string{"router"},
		Options:     map[string]string{"router-port": routerPort},
		ExternalIDs: ids,
	}
}

// layoutOf returns the topology-specific rules, localnet or layer2, of a network with a valid configuration.
func (nets *networks) layoutOf(conf *podnet.NetConf) topologyLayout {
	if router, ok := topology.RouterOf(conf); ok {
		return layer2Layout{nets: nets, conf: conf, names: topology.Layer2(conf.Name), router: router}
	}
	return localnetLayout{nets, conf}
}

// layoutOfPort returns the topology-specific rules, localnet or layer2, of a port's network. If the port's NAD is not
// served, the result imposes no restrictions.
func (nets *networks) layoutOfPort(k rowgroup.Key) topologyLayout {
	if conf := nets.nadStatusOfPort(k).conf; conf != nil {
		return nets.layoutOf(conf)
	}
	return localnetLayout{}
}
