// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// layer2Layout holds what is specific to the layer2 topology. The network's router relays DHCP, and is the only
// connection to the physical network.
type layer2Layout struct {
	nets   *Networks
	conf   *podnet.NetConf
	names  topology.Overlay
	router topology.Router
}

func (l layer2Layout) whyUnsupported() string { return l.nets.unsupported.Get(podnet.TopologyLayer2) }

// disruptiveSubnetChange lets the subnet grow. Nothing else may change, because the pods' leases depend on it and its router.
func (l layer2Layout) disruptiveSubnetChange(known netsettings.Settings) string {
	old, err := netip.ParsePrefix(known.Subnet)
	if err != nil || nodesubnet.IsSameOrGrown(old, l.router.Subnet()) {
		return ""
	}
	return describeSubnetChange(old, l.router.Subnet())
}

func describeSubnetChange(old, subnet netip.Prefix) string {
	return fmt.Sprintf("subnets from %s to %s until no pod is left", old, subnet)
}

func (layer2Layout) AddPortIDs(ids map[string]string) { ids[nbdb.OwnTopologyKey] = nbdb.OwnTopology }

// DisabledPortAddresses returns a placeholder, because ovn-northd reads the first address of each port on a switch with
// a DHCP relay without checking that there is one (build_lswitch_dhcp_relay_flows, up to 26.03). That invalid read can
// stop ovn-northd for all networks.
func (layer2Layout) DisabledPortAddresses() []string { return []string{nbrows.PlaceholderMAC} }

func (layer2Layout) HasNodePorts() bool { return true }

func (layer2Layout) NodesWithEarlyPort() []string { return nil }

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
	out := l.routerRows(pods)
	l.addRelay(&out.Rows)
	l.addUplink(&out.Rows)
	return out
}

// externalIDs returns those of the network's router, its ports, and the uplink switch.
func (l layer2Layout) externalIDs(pods nbdb.Switch) map[string]string {
	return map[string]string{l.nets.IDPrefix + "network": l.conf.Name, nbrows.PluginKey: pods.ExternalIDs[nbrows.PluginKey]}
}

// peerPort returns the port of a switch towards the router. With nbrows.PluginKey, it would be taken for a pod's port.
func (l layer2Layout) peerPort(name, switchName, routerPort string) nbdb.Port {
	return RouterPeerPort(name, switchName, routerPort, map[string]string{l.nets.IDPrefix + "network": l.conf.Name})
}

// routerRows returns the pods' switch and a router without ports, and the problems of the gateway nodes.
func (l layer2Layout) routerRows(pods nbdb.Switch) derived.Outcome {
	rows := nbdb.Rows{
		Switches: []nbdb.Switch{pods},
		Routers: []nbdb.Router{{
			Name: l.names.Router(),
			Options: map[string]string{
				"always_learn_from_arp_request": "false", // otherwise the southbound database would list every host on the VLAN
				"mac_binding_age_threshold":     neighborThresholds(l.nets.gateways.hasReturningNode(l.conf)),
			},
			ExternalIDs: l.externalIDs(pods),
		}},
	}
	protectControlPlane(&rows, &rows.Routers[0])
	_, problems := l.nets.gateways.chassisRows(l.conf, l.names.RouterToUplink())
	return derived.Outcome{Rows: rows, Problems: problems, Outage: l.nets.gateways.outageReason(l.conf)}
}

// addRelay joins the router of routerRows to the pods' switch, and makes it relay their DHCP messages.
func (l layer2Layout) addRelay(rows *nbdb.Rows) {
	names, pods := l.names, &rows.Switches[0]
	pods.OtherConfig = map[string]string{"dhcp_relay_port": names.SwitchToRouter()}
	rows.Ports = append(rows.Ports, l.peerPort(names.SwitchToRouter(), pods.Name, names.RouterToSwitch()))
	rows.RouterPorts = append(rows.RouterPorts, nbdb.RouterPort{
		Name:        names.RouterToSwitch(),
		Router:      names.Router(),
		MAC:         l.router.GatewayMAC().String(),
		Networks:    []string{l.router.Gateway.String()},
		Options:     map[string]string{"gateway_mtu": strconv.Itoa(l.conf.MTU)}, // a larger packet causes an ICMP error
		DHCPRelay:   nbdb.DHCPRelayUUID(names.Router()),
		ExternalIDs: l.externalIDs(*pods),
	})
	rows.DHCPRelays = []nbdb.DHCPRelay{{Name: names.Router(), Server: l.router.Server.String()}}
}

// addUplink joins the router of routerRows to the physical network.
func (l layer2Layout) addUplink(rows *nbdb.Rows) {
	names, pods := l.names, rows.Switches[0]
	rows.Switches = append(rows.Switches, nbdb.Switch{Name: names.Uplink(), ExternalIDs: l.externalIDs(pods)})
	rows.Ports = append(rows.Ports,
		l.peerPort(names.UplinkToRouter(), names.Uplink(), names.RouterToUplink()),
		localnetPort(names.LocalnetPort(), names.Uplink(), l.conf))
	rows.RouterPorts = append(rows.RouterPorts, nbdb.RouterPort{
		Name:        names.RouterToUplink(),
		Router:      names.Router(),
		MAC:         l.nets.gateways.UplinkMAC(l.conf),
		Networks:    []string{l.router.Uplink.String()},
		ExternalIDs: l.externalIDs(pods),
	})
	rows.StaticRoutes = append(rows.StaticRoutes, l.route("default", "0.0.0.0/0", l.router.NextHop.String()))
	rows.GatewayChassis, _ = l.nets.gateways.chassisRows(l.conf, names.RouterToUplink())
	if !l.nets.objects.HasZones() {
		rows.ACLs = []nbdb.ACL{l.standbyProbeGuard()}
	}
}

// route returns a static route of the router. id tells it from the router's other routes.
func (l layer2Layout) route(id, prefix, nextHop string) nbdb.StaticRoute {
	return nbdb.StaticRoute{
		Router:      l.names.Router(),
		Prefix:      prefix,
		NextHop:     nextHop,
		ExternalIDs: map[string]string{nbdb.OwnIDKey: l.names.Router() + ":" + id, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	}
}

// zonedLayer2Layout is layer2Layout with a zone on each node. The rows of its transit switch come from Transits.
type zonedLayer2Layout struct{ layer2Layout }

func (l zonedLayer2Layout) whyUnsupported() string {
	if why := l.layer2Layout.whyUnsupported(); why != "" {
		return why
	}
	switch own := l.nets.objects.OwnNode(); {
	case own == "":
		return fmt.Sprintf("needs a zone for each node, but zone %q doesn't have exactly one: use topology localnet, or leave --zone out if all nodes share this database", l.nets.objects.Zone)
	case l.nets.gateways.noSouthbound:
		return "needs the controller's flag --sb if there are zones"
	case l.nets.gateways.lacksID(own):
		return "needs an ID for each node if there are zones, but " + missingID(own)
	}
	return ""
}

func (l zonedLayer2Layout) SiteRows(pods nbdb.Switch) derived.Outcome {
	out := l.layer2Layout.SiteRows(pods)
	own := l.nets.objects.OwnNode()
	if l.nets.gateways.activeGateway(l.conf).node != own {
		out.Rows = nbdb.Rows{Switches: []nbdb.Switch{pods}}
	}
	for _, port := range out.Rows.Ports {
		if port.Name == l.names.SwitchToRouter() {
			port.Options["mcast_flood"] = "true" // otherwise OVN 26.03 gives the relay no broadcast from other zones
		}
	}
	out.Rows.Ports = append(out.Rows.Ports, nbdb.Port{
		Name:      l.names.SwitchToTransit(),
		Switch:    pods.Name,
		Type:      "switch",
		Peer:      l.names.TransitPort(own),
		Addresses: []string{nbrows.UnknownAddress},
		// OVN doesn't enforce port security on this type of port, but it stops learning there. A learned MAC address would
		// get no frames after it has moved into this zone.
		PortSecurity: []string{nbrows.PlaceholderMAC},
		ExternalIDs:  map[string]string{nbrows.OwnNetworkKey: l.conf.Name, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	})
	return out
}

// transitUsers returns the nodes that have had a pod on the network.
func (l zonedLayer2Layout) transitUsers() sets.Set[string] {
	users := sets.New(l.nets.Transits.UsedBy(l.conf.Name)...)
	for _, nad := range l.nets.Transits.nadsOf(l.conf.Name) {
		users.Insert(slices.Collect(l.nets.ports.NodesByNAD.Get(nad))...)
	}
	return users
}

func (l zonedLayer2Layout) connectOwnPort(port *nbdb.Port) {
	port.Type = "switch"
	port.Addresses = []string{nbrows.UnknownAddress}
	port.Peer = l.names.SwitchToTransit()
}

func (zonedLayer2Layout) remoteAddresses(string) []string { return []string{nbrows.UnknownAddress} }

func (l zonedLayer2Layout) routerLocation(switchKey int) *derived.RouterLocation {
	return &derived.RouterLocation{
		MAC:         l.router.GatewayMAC().String(),
		SwitchKey:   switchKey,
		PortKey:     l.nets.objects.IDOfNode(l.nets.gateways.activeGateway(l.conf).node),
		IsUnsettled: l.nets.gateways.hasReturningNode(l.conf),
	}
}

// The option mac_binding_age_threshold of a router can have a threshold for each prefix. ovn-northd deletes a neighbor by the
// threshold of its prefix (northd/aging.c). But ovn-controller gets only the lowest of all, and since 24.09.3 it probes a neighbor
// that is in use, and has been silent for that long (controller/mac-cache.c). So a low threshold for a prefix without hosts makes
// the router ask early, while it goes on using the MAC address that it knows.
//
// These probes don't always find a new MAC address. controller/overlay.go has the remedy for the other cases.
const (
	// neighborAgeSeconds is how many seconds the router remembers a silent neighbor. If ovn-controller is down for that long on the
	// active gateway node, the router forgets its next hop, and traffic to the site stops. A next hop that only forwards counts as silent,
	// and each expiry can lose packets. A single threshold of 300 lasts about as long, since OVN also refreshes for that time.
	neighborAgeSeconds = 600
	// probeAfterSeconds is the silence after which the router probes. OVN may take 3/8 longer, which makes 44 seconds.
	probeAfterSeconds = 32
	// quickProbeAfterSeconds takes its place while the site may be sending to a router that is about to be removed. The probe
	// tells the site the MAC address of the one that stays.
	quickProbeAfterSeconds = 4

	prefixWithoutHosts = "255.255.255.255/32"
)

// neighborThresholds returns the value of mac_binding_age_threshold for the router of a layer2 network.
func neighborThresholds(probesQuickly bool) string {
	probeAfter := probeAfterSeconds
	if probesQuickly {
		probeAfter = quickProbeAfterSeconds
	}
	return fmt.Sprintf("%s:%d;%d", prefixWithoutHosts, probeAfter, neighborAgeSeconds)
}

// standbyProbeGuard returns the ACL that lets only the active gateway node probe the site. Some releases of OVN, such as 25.03.0,
// probe from every node with a pod, and the site's switches would then send the router's traffic there. Announcements always pass,
// because they may precede the new flows in a failover.
func (l layer2Layout) standbyProbeGuard() nbdb.ACL {
	const priority = 1000 // the switch has no other ACL
	return nbdb.ACL{
		Name:      "router: drop ARP requests on standby nodes",
		On:        l.names.Uplink(),
		Direction: "from-lport",
		Priority:  priority,
		Match: fmt.Sprintf("inport == %q && arp.op == 1 && arp.tpa != %s && !is_chassis_resident(%q)",
			l.names.UplinkToRouter(), l.router.Uplink.Addr(), "cr-"+l.names.RouterToUplink()),
		Action:      "drop",
		ExternalIDs: map[string]string{nbdb.OwnIDKey: l.names.Router() + ":standby"},
	}
}

// One thread of ovn-controller relays DHCP for all layer2 networks on its node. The same thread generates the routers'
// ICMP errors and ARP requests, so a flood of packets that need one would delay DHCP. The nodes can't limit these
// packets for each port as they limit DHCP (cniserver/internal/core/filter/ratelimit.go): they don't know which addresses the
// router has resolved, and the packets can also come from the site. So the router has a meter for each of the two kinds.
// Every node has its own instance of a meter.
//
// The router has no meter for DHCP itself, nor for the ARP packets that it learns from. All ports would share such a
// meter, so a single port could exhaust it.

// Limits of each meter, in packets.
const (
	routerPacketsPerSecond = 100
	routerPacketBurst      = 200
)

// protectControlPlane adds the rows that limit what a router sends to ovn-controller.
func protectControlPlane(rows *nbdb.Rows, router *nbdb.Router) {
	copp := nbdb.Copp{Name: router.Name, Meters: map[string]string{}}
	for _, kind := range []string{"arp-resolve", "icmp4-error"} {
		meter := router.Name + "_" + kind
		copp.Meters[kind] = meter
		rows.Meters = append(rows.Meters, nbdb.Meter{Name: meter, Unit: "pktps"})
		rows.MeterBands = append(rows.MeterBands, nbdb.MeterBand{
			Meter:       meter,
			Action:      "drop",
			Rate:        routerPacketsPerSecond,
			BurstSize:   routerPacketBurst,
			ExternalIDs: map[string]string{nbdb.OwnIDKey: meter},
		})
	}
	rows.Copps = append(rows.Copps, copp)
	router.Copp = nbdb.CoppUUID(copp.Name)
}
