// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// layer2Layout holds what is specific to the layer2 topology. The network's router relays DHCP, and is the only
// connection to the physical network.
type layer2Layout struct {
	nets   *Networks
	conf   *podnet.NetConf
	names  topology.Layer2
	router topology.Router
}

func (l layer2Layout) whyUnsupported() string { return l.nets.unsupported.Get(podnet.TopologyLayer2) }

func (layer2Layout) AddPortIDs(ids map[string]string) { ids[nbdb.OwnTopologyKey] = nbdb.OwnTopology }

// DisabledPortAddresses returns a placeholder, because ovn-northd reads the first address of each port on a switch with
// a DHCP relay without checking that there is one (build_lswitch_dhcp_relay_flows, up to 26.03). That invalid read can
// stop ovn-northd for all networks.
func (layer2Layout) DisabledPortAddresses() []string { return []string{nbrows.PlaceholderMAC} }

func (layer2Layout) HasNodePorts() bool { return true }

// LearnsLocations is false, because OVN learns nothing on ports with port security. It would send a copy of each frame
// through a tunnel to every node that takes part in any migration on the network.
func (layer2Layout) LearnsLocations() bool { return false }

func (l layer2Layout) GatewayAndServer() []netip.Addr {
	return []netip.Addr{l.router.Gateway.Addr(), l.router.Server}
}

func (l layer2Layout) Subnets() []netip.Prefix {
	return []netip.Prefix{l.router.Subnet(), l.router.Uplink.Masked()}
}

func (l layer2Layout) CheckMAC(mac string) error {
	if mac == l.router.GatewayMAC().String() {
		return errors.New("the network's router has it")
	}
	for node := range l.nets.rows.NodePortsByMAC.Get(mac) {
		if l.names.NodePortMAC(node).String() == mac {
			return fmt.Errorf("the daemon of node %s has it", node)
		}
	}
	return nil
}

func (l layer2Layout) CheckAddress(a netip.Addr) error {
	switch subnet := l.router.Subnet(); {
	case a == l.router.Gateway.Addr():
		return errors.New("the network's router has it")
	case !subnet.Contains(a):
		return fmt.Errorf("it is outside the network's subnet, %s", subnet)
	}
	return nil
}

func (l layer2Layout) SiteRows(pods nbdb.Switch) derived.Outcome {
	names := l.names
	ids := func() map[string]string {
		return map[string]string{l.nets.IDPrefix + "network": l.conf.Name, nbrows.PluginKey: pods.ExternalIDs[nbrows.PluginKey]}
	}
	peerIDs := map[string]string{l.nets.IDPrefix + "network": l.conf.Name} // with nbrows.PluginKey, these ports would be taken for pods' ports
	pods.OtherConfig = map[string]string{"dhcp_relay_port": names.SwitchToRouter()}
	chassis, problems := l.nets.gateways.chassisRows(l.conf, names.RouterToUplink())
	rows := nbdb.Rows{
		Switches: []nbdb.Switch{pods, {Name: names.Uplink(), ExternalIDs: ids()}},
		Ports: []nbdb.Port{
			RouterPeerPort(names.SwitchToRouter(), pods.Name, names.RouterToSwitch(), peerIDs),
			RouterPeerPort(names.UplinkToRouter(), names.Uplink(), names.RouterToUplink(), peerIDs),
			localnetPort(names.LocalnetPort(), names.Uplink(), l.conf),
		},
		Routers: []nbdb.Router{{
			Name: names.Router(),
			Options: map[string]string{
				"always_learn_from_arp_request": "false", // otherwise the southbound database would list every host on the VLAN
				"mac_binding_age_threshold":     neighborThresholds(l.nets.gateways.hasReturningNode(l.conf)),
			},
			ExternalIDs: ids(),
		}},
		RouterPorts: []nbdb.RouterPort{{
			Name:        names.RouterToSwitch(),
			Router:      names.Router(),
			MAC:         l.router.GatewayMAC().String(),
			Networks:    []string{l.router.Gateway.String()},
			Options:     map[string]string{"gateway_mtu": strconv.Itoa(l.conf.MTU)}, // a larger packet causes an ICMP error
			DHCPRelay:   nbdb.DHCPRelayUUID(names.Router()),
			ExternalIDs: ids(),
		}, {
			Name:        names.RouterToUplink(),
			Router:      names.Router(),
			MAC:         l.nets.gateways.UplinkMAC(l.conf),
			Networks:    []string{l.router.Uplink.String()},
			ExternalIDs: ids(),
		}},
		StaticRoutes: []nbdb.StaticRoute{{
			Router:      names.Router(),
			Prefix:      "0.0.0.0/0",
			NextHop:     l.router.NextHop.String(),
			ExternalIDs: map[string]string{nbdb.OwnIDKey: names.Router() + ":default", nbdb.OwnTopologyKey: nbdb.OwnTopology},
		}},
		DHCPRelays:     []nbdb.DHCPRelay{{Name: names.Router(), Server: l.router.Server.String()}},
		GatewayChassis: chassis,
	}
	if !l.nets.objects.HasZones() {
		rows.ACLs = []nbdb.ACL{l.standbyProbeGuard()}
	}
	protectControlPlane(&rows, &rows.Routers[0])
	return derived.Outcome{Rows: rows, Problems: problems, Outage: l.nets.gateways.outageReason(l.conf)}
}
