// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// overlay is the layout of a layer2 or layer3 network, whose router relays DHCP through a gateway node.
type overlay struct {
	conf   *podnet.NetConf
	names  topology.Overlay
	router topology.Router
}

func (l overlay) isLayer3() bool { return l.conf.Topology == podnet.TopologyLayer3 }

func (l overlay) uplink() string {
	return evidence.SegmentName(l.conf.PhysicalNetworkName, l.conf.VLANID)
}

func (l overlay) describe(*podnet.NetConf) string {
	return fmt.Sprintf("%s overlay %s, with its uplink on %s", l.conf.Topology, l.router.Routed(), l.uplink())
}

// moved ignores the uplink, since a change of that leaves the pods where they are.
func (l overlay) moved(conf *podnet.NetConf, n *evidence.Node) string {
	if n.Topology != "" || n.PhysicalNetwork == "" {
		return ""
	}
	return describeMove(n, l.describe(conf))
}

func (overlay) onNode() []place { return nil }

func (l overlay) toServer() []place {
	return []place{
		{finding.PlaceGatewayNode, l.checkGatewayNode},
		{finding.PlaceMapping, l.checkMapping},
		{finding.PlaceHop, l.checkNextHop},
		{finding.PlaceServer, checkServers},
		{finding.PlaceScope, l.checkScope},
	}
}

func (overlay) slowLeaseHint() string {
	return "ovn-controller, which relays DHCP on the pod's node and on the gateway node, may be overloaded or restarting"
}

func (l overlay) silentGatewayRemedy() string {
	return fmt.Sprintf("OVN answers for the router, %s: check that the lease names no other, and see the logs of the controller and of ovn-controller", l.router.Gateway.Addr())
}

func (l overlay) silentSiteRemedy() string {
	return fmt.Sprintf("check the active gateway node's uplink and switch port, the tunnels to that node, and your router's route to %s through %s; if %s never answers ICMP, only the DHCP server may be at fault",
		l.router.Routed(), l.router.Uplink.Addr(), l.router.NextHop)
}

func (l overlay) needs() []string {
	r := l.router
	scope := fmt.Sprintf("a scope for %s on DHCP server %s, whose pool leaves out %s; requests come with that relay address (giaddr)", r.Subnet(), r.Server, r.Gateway.Addr())
	option := fmt.Sprintf("the router option %s in that scope", r.Gateway.Addr())
	if !r.Gateway.IsValid() {
		scope = fmt.Sprintf("a scope on DHCP server %s for each subnet in ipam.relay.nodeSubnets, whose pool leaves out the subnet's first address; requests come with that relay address (giaddr)", r.Server)
		option = "that first address as the router option of each scope"
	}
	return []string{
		scope,
		option,
		fmt.Sprintf("a route to %s through %s, from the server and from all that pods talk to", r.Routed(), r.Uplink.Addr()),
		fmt.Sprintf("replies with %s as source address and as server identifier", r.Server),
		fmt.Sprintf("%s on %s, with %s free and %s as its gateway", l.uplink(), strings.Join(l.conf.DHCP.Relay.Nodes, ", "), r.Uplink, r.NextHop),
	}
}

// uplinkOf returns what the controller knows about the uplink. If nothing, it returns nil and a finding that says why.
func uplinkOf(a *attachment) (*evidence.Uplink, Result) {
	switch {
	case a.Controller == nil:
		return nil, unknown(controllerNotAsked)
	case a.Controller.Uplink == nil:
		return nil, unknown("not checked: the controller has no --sb")
	case a.Controller.Uplink.Error != "":
		return nil, unknown("can't read the southbound database: %s", a.Controller.Uplink.Error)
	}
	return a.Controller.Uplink, Result{}
}

func (l overlay) checkGatewayNode(a *attachment) Result {
	uplink, why := uplinkOf(a)
	if uplink == nil {
		return why
	}
	return withZoneFaults(l.gatewayNode(a, uplink), a.Controller.Zones)
}

func (l overlay) gatewayNode(a *attachment, uplink *evidence.Uplink) Result {
	nodes := l.conf.DHCP.Relay.Nodes
	unknownChassis := fmt.Sprintf("check that ovn-controller is running on %s. If a name is wrong, %s", strings.Join(nodes, ", "), a.changeNetwork("ipam.relay.nodes"))
	standby := uplink.GatewayNodes(func(g evidence.GatewayNode) bool { return !g.Active })
	active := uplink.Active()
	switch {
	case len(uplink.Gateways) == 0:
		return failed(podevent.NoGatewayNode, "no gateway node has the uplink's port: OVN has no chassis for it").advise(unknownChassis)
	case active == nil:
		return failed(podevent.NoGatewayNode, "no gateway node has the uplink's port: it is not claimed by %s", strings.Join(standby, " or ")).
			advise("check ovn-controller there, its log, and the tunnels between the nodes")
	}
	text := active.Name + " is active"
	if len(standby) > 0 {
		text += "; standby: " + strings.Join(standby, ", ")
	}
	if len(uplink.Gateways)+len(a.Controller.UnmappedGateways) < len(nodes) {
		return warning(podevent.UnknownGatewayNode, "%s; OVN has a chassis for only %d of the %d gateway nodes", text, len(uplink.Gateways), len(nodes)).advise(unknownChassis)
	}
	if uplink.RouterNode != "" && !a.siteAnswers() {
		return unknown("not checked: %s should be active, but the controller of its zone hasn't confirmed that", active.Name)
	}
	return ok("%s", text)
}

// checkMapping covers only the gateway nodes. OVN lets one become active even if it lacks the mapping.
func (l overlay) checkMapping(a *attachment) Result {
	uplink, why := uplinkOf(a)
	if uplink == nil {
		return why
	}
	name := l.conf.PhysicalNetworkName
	lacks := func(g evidence.GatewayNode) bool { return !slices.Contains(g.PhysicalNetworks, name) }
	lacking := strings.Join(uplink.GatewayNodes(lacks), ", ")
	switch active := uplink.Active(); {
	case len(uplink.Gateways) == 0:
		return pending("there is no gateway node")
	case active != nil && lacks(*active):
		return failed(podevent.NoGatewayNode, "the active gateway node, %s, has no bridge mapping for physical network %s", active.Name, name).
			advise(a.mapBridge(lacking, name))
	case lacking != "":
		return warning(podevent.UnmappedGatewayNode, "a failover to %s would cut the network off: no bridge mapping for physical network %s", lacking, name).
			advise(a.mapBridge(lacking, name)).withImpact(finding.AtRisk)
	case len(a.Controller.UnmappedGateways) > 0:
		unmapped := strings.Join(a.Controller.UnmappedGateways, ", ")
		return warning(podevent.UnmappedGatewayNode, "the controller passes over %s: no bridge mapping for physical network %s", unmapped, name).
			advise(a.mapBridge(unmapped, name))
	}
	return ok("each gateway node has one for physical network %s", name)
}

// checkNextHop goes by the router's ARP cache. An entry may be old, and a missing one counts only after a request.
func (l overlay) checkNextHop(a *attachment) Result {
	uplink, why := uplinkOf(a)
	hop := l.router.FirstHop()
	switch {
	case a.Node != nil && len(a.Node.Servers.Servers) > 0:
		return ok("the DHCP server is reached at or through %s", hop)
	case uplink == nil:
		return why
	case uplink.RouterNode != "":
		return unknown("not checked: the controller on %s, which has the router, doesn't answer", uplink.RouterNode)
	case uplink.HopMAC != "":
		return ok("the router has learned that %s is at %s; that may have been earlier", hop, uplink.HopMAC)
	case !a.surveyed() && !a.stuckAt(evidence.StepAcquireLease):
		return unknown("the router has no MAC address for %s, but may not have asked for it", hop)
	case a.siteAnswers() && hop == l.router.NextHop:
		return ok("%s answers the node's probes", hop)
	case a.siteAnswers():
		return warning(podevent.NextHopSilent, "the router has got no answer to ARP from %s, although %s answers", hop, l.router.NextHop).
			advise("check the DHCP server's host, and ipam.relay.server")
	}
	remedy := fmt.Sprintf("check that the active gateway node's bridge exists and reaches %s, that its switch port has the VLAN, and that its ovn-controller is running. If a setting is wrong, %s",
		hop, a.changeNetwork("ipam.relay or vlanID"))
	causes := []finding.Candidate{{Name: finding.GatewayUplink.Name, Text: finding.GatewayUplink.Text, Remedy: remedy}, {Name: finding.GatewayDown.Name, Text: "that host is down", Remedy: "check whether others can reach " + hop.String()}}
	if active := uplink.Active(); active != nil && active.Name != a.node { // The router asks only if a request gets to it.
		causes = append(causes, finding.Tunnel)
	}
	return failed(podevent.NextHopSilent, "the router has got no answer to ARP from %s on %s", hop, l.uplink()).causedBy(causes...)
}

// surveyed reports whether the node has sent requests to find the DHCP servers.
func (a *attachment) surveyed() bool {
	return a.Node != nil && a.Node.HasSurveyed()
}

// answer returns how the relay's server has answered the node's survey. OVN relays no other server's replies.
func (l overlay) answer(a *attachment) (s evidence.Server, answers bool) {
	if a.Node == nil {
		return evidence.Server{}, false
	}
	servers := a.Node.Servers.Servers
	i := slices.IndexFunc(servers, func(s evidence.Server) bool { return s.Address == l.router.Server })
	if i < 0 {
		return evidence.Server{}, false
	}
	return servers[i], true
}

// checkScope compares the pod's lease and the offer to the node with the network's subnet and router.
func (l overlay) checkScope(a *attachment) Result {
	if a.isStatic() || a.isAdopted() {
		return ok("none is needed")
	}
	if !l.router.Gateway.IsValid() {
		return skipped("the NetworkAttachmentDefinition has no subnet for the node in ipam.relay.nodeSubnets")
	}
	if a.subnetRefusal() != "" {
		return skipped("the subnet that the NetworkAttachmentDefinition has for the node doesn't apply")
	}
	if rejected := a.rejectedOffer(); rejected != nil {
		return explainRejection(rejected)
	}
	subnet, router := l.router.Subnet(), l.router.Gateway.Addr()
	s, _ := l.answer(a)
	offer := l.mismatch(s.Offer, s.Gateway)
	var leased netip.Prefix
	if a.entry.DHCP.Server.IsValid() { // an address that was learned from ARP comes without mask and router
		leased = a.entry.Leased()
	}
	lease := l.mismatch(leased, a.leasedGateway())
	switch {
	case lease.text != "" && s.Offer.IsValid() && offer.text == "":
		return failed(podevent.DHCPScopeMismatch, "the pod's lease %s", lease.text).
			advise("the server's offers to new clients are right: check for a reservation with options of its own; then wait for the renewal, or " + a.recreate())
	case lease.text != "":
		return failed(podevent.DHCPScopeMismatch, "the pod's lease %s", lease.text).causedBy(lease.cause)
	case offer.text != "" && a.hasAddress():
		return warning(podevent.DHCPScopeMismatch, "the pod has an address, but the server's offer to a new client %s", offer.text).causedBy(offer.cause)
	case offer.text != "":
		return failed(podevent.DHCPScopeMismatch, "the server's offer %s", offer.text).causedBy(offer.cause)
	case !s.Offer.IsValid() && !leased.IsValid() && a.hasAddress():
		return skipped("the address has come without a lease, and there is no offer to check")
	case !s.Offer.IsValid() && !leased.IsValid():
		return pending("there is no offer or lease to check")
	}
	return ok("has subnet %s and router %s", subnet, router)
}

func (l overlay) scopeRemedy() string {
	return fmt.Sprintf("give the server's scope the subnet %s and the router %s; if it sends classless static routes (option 121), these must have the default route too",
		l.router.Subnet(), l.router.Gateway.Addr())
}

// siteRouteRemedy is the advice for a pod that has no route out of its layer2 or layer3 network.
func (a *attachment) siteRouteRemedy() string {
	if a.isStatic() {
		return "unless that is intended, set default-route in the pod's network selection"
	}
	return "unless that is intended, have the DHCP server send routes to your other subnets in option 121; then wait for the renewal, or " + a.recreate()
}

// isLeasedElsewhere reports whether the server has leased the pod an address of another subnet than its own.
func (l overlay) isLeasedElsewhere(a *attachment) bool {
	subnet, leased := l.router.Subnet(), a.entry.Leased().Addr()
	return a.entry.DHCP.Server.IsValid() && subnet.IsValid() && leased.IsValid() && !subnet.Contains(leased)
}

// mismatch says what is wrong with an address and its gateway.
func (l overlay) mismatch(address netip.Prefix, gateway netip.Addr) misfit {
	router := l.router.Gateway.Addr()
	wrongOption := finding.Candidate{Name: finding.WrongRouter.Name, Text: "the DHCP server's router option is wrong", Remedy: l.scopeRemedy()}
	switch m := scopeMisfit(l.router.Gateway, address); {
	case m.text != "", !address.IsValid():
		return m
	case !gateway.IsValid():
		return misfit{fmt.Sprintf("names no usable router; it must be %s", router), wrongOption}
	case gateway != router:
		return misfit{fmt.Sprintf("has the wrong router option: %s instead of %s", gateway, router), wrongOption}
	}
	return misfit{}
}

// withZoneFaults adds the faults of the tunnels between zones to the finding about the gateway node.
func withZoneFaults(f Result, zones *evidence.Zones) Result {
	if zones == nil || len(zones.Faults) == 0 {
		return f
	}
	const remedy = "give each node its own ID, and each zone a chassis for every other node (docs/guides/layer2.md#zones); beside OVN-Kubernetes, see the log of ovnkube-controller"
	faults := strings.Join(zones.Faults, "; ")
	if f.Verdict == Failed {
		return failed(podevent.ZoneUnreachable, "%s", faults).advise(remedy)
	}
	return warning(podevent.ZoneUnreachable, "%s; but %s", f.Observations[0].Text, faults).advise(remedy).withImpact(finding.AtRisk)
}

// isRouterElsewhere reports whether the router with the network's uplink is in another zone than the pod.
func (a *attachment) isRouterElsewhere() bool {
	if a.Controller == nil || a.Controller.Zones == nil {
		return false
	}
	zones := a.Controller.Zones
	return !slices.ContainsFunc(zones.Gateways, func(g evidence.GatewayNode) bool { return g.Active && g.Name == zones.Own })
}

// uplinkMAC returns the MAC address on the physical network of the router in the pod's zone.
func (l overlay) uplinkMAC(a *attachment) string {
	if c := a.Controller; c != nil && c.Zones != nil && c.Zones.RouterMAC != "" {
		return c.Zones.RouterMAC
	}
	return l.router.UplinkMAC().String()
}

// packets returns those that the router answers, and those that pass it to and from the DHCP server. The latter are
// only followed, since a DHCP exchange in the pod's name could change its lease.
func (l overlay) packets(a *attachment) []Packet {
	r, names := l.router, l.names
	if !r.Gateway.IsValid() {
		return nil
	}
	own, router := a.ipv4().Addr(), r.Gateway.Addr()
	pod, routerMAC := a.portName(), r.GatewayMAC().String()
	var arp, echo *evidence.Reply
	if a.Node != nil {
		arp, echo = a.Node.Gateway, a.Node.Echo
	}
	silent := l.silentGatewayRemedy()
	toRouter := course{ports: []string{names.SwitchToRouter()}, does: "reaches the router", would: "would reach the router", beyond: silent}
	andBack := course{ports: []string{pod}, does: "is answered by OVN", would: "would be answered by OVN", beyond: silent}
	toSite := leaving(names.SwitchToRouter(), names.RouterToUplink(), names.LocalnetPort())
	toPod := course{ports: []string{names.UplinkToRouter(), names.RouterToSwitch(), pod}, would: "would reach the pod through the relay"}
	switch { // ovn-trace sees only one zone
	case a.isRouterElsewhere() && l.isLayer3():
		toSite = course{ports: []string{names.SwitchToRouter(), names.RouterToTransit()}, would: "would leave the zone for the gateway node"}
	case a.isRouterElsewhere():
		toRouter = course{ports: []string{names.SwitchToTransit()}, does: "leaves the zone for the router", would: "would leave the zone for the router", beyond: l.silentSiteRemedy()}
		toRouter.endsAtSwitch = true
		andBack = toRouter
		toSite = toRouter
	}
	hop, _ := a.askedHop()
	if hop != router { // the lease names another, which checkScope reports
		arp, echo = nil, nil
	}

	fromPod := func(toMAC, match string) []string {
		return followCommand(names.Switch(), pod, a.entry.MAC.String(), toMAC, match)
	}
	udp := func(from, to netip.Addr, sourcePort int) string {
		return fmt.Sprintf("ip4.src == %s && ip4.dst == %s && ip.ttl == 64 && udp.src == %d && udp.dst == 67", from, to, sourcePort)
	}
	packets := []Packet{
		{Name: arpRequest, to: router.String(), reply: arp, course: andBack, Command: fromPod(broadcastMAC, arpMatch(a.entry.MAC, own, router))},
		{Name: echoRequest, to: router.String(), reply: echo, course: toRouter, Command: fromPod(routerMAC, echoMatch(own, router))},
	}
	if a.isAdopted() {
		return packets
	}
	discover := fromPod(broadcastMAC, udp(netip.IPv4Unspecified(), netip.AddrFrom4([4]byte{255, 255, 255, 255}), 68))
	packets = append(packets, Packet{Name: "DHCPDISCOVER", course: toSite, Command: discover})
	if !a.isRouterElsewhere() {
		offer := followCommand(names.Uplink(), names.LocalnetPort(), anyMAC, l.uplinkMAC(a), udp(r.Server, router, 67))
		packets = append(packets, Packet{Name: "DHCPOFFER", course: toPod, Command: offer})
	}
	return append(packets, Packet{Name: "renewal", course: toSite, Command: fromPod(routerMAC, udp(own, r.Server, 68))})
}
