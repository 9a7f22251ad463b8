// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// packets returns those that the router answers, and those that pass it to and from the DHCP server. The latter are
// only followed, since a DHCP exchange in the pod's name could change its lease.
func (l layer2) packets(a *attachment) []Packet {
	r, names := l.router, l.names
	own, router := a.ipv4().Addr(), r.Gateway.Addr()
	pod, routerMAC := a.portName(), r.GatewayMAC().String()
	var arp, echo *evidence.Reply
	if a.Node != nil {
		arp, echo = a.Node.Gateway, a.Node.Echo
	}
	silent := l.hints().silentGateway
	toRouter := course{ports: []string{names.SwitchToRouter()}, does: "reaches the router", would: "would reach the router", beyond: silent}
	andBack := course{ports: []string{pod}, does: "is answered by OVN", would: "would be answered by OVN", beyond: silent}
	toSite := leaving(names.SwitchToRouter(), names.RouterToUplink(), names.LocalnetPort())
	toPod := course{ports: []string{names.UplinkToRouter(), names.RouterToSwitch(), pod}, would: "would reach the pod through the relay"}
	if a.isRouterElsewhere() { // ovn-trace sees only one zone
		toRouter = course{ports: []string{names.SwitchToTransit()}, does: "leaves the zone for the router", would: "would leave the zone for the router", beyond: l.hints().silentSite}
		toRouter.endsAtSwitch = true
		andBack = toRouter
		toSite = toRouter
	}
	hop, _ := a.askedHop()
	if hop != router { // the lease names another, which lookAtScope reports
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
