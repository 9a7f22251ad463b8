// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Leaf says how the nodes' switch ports suppress ARP in an EVPN fabric. A leaf answers broadcast requests for every host elsewhere
// that has ever sent ARP, and for the gateway. The zero value follows RFC 9161.
type Leaf struct {
	// DropsProbes says that broadcast probes and announcements are neither answered nor flooded.
	DropsProbes bool
	// AnswersUnicast says that unicast requests other than probes are both answered and forwarded.
	AnswersUnicast bool
	// ProbeDelay is how long a busy control plane takes to answer a probe.
	ProbeDelay time.Duration
}

// Leaves returns the known kinds by name. Those of Linux follow br_do_proxy_suppress_arp in net/bridge/br_arp_nd_proxy.c.
func Leaves() map[string]Leaf {
	return map[string]Leaf{"RFC 9161": {}, "Linux 6.16": {DropsProbes: true}, "Linux 6.12": {DropsProbes: true, AnswersUnicast: true}}
}

// fabric is the state that the leaves share.
type fabric struct {
	Leaf
	routes map[netip.Addr]route
}

// route says who has last sent ARP from an address, and on which port of the switch.
type route struct {
	mac  net.HardwareAddr
	port *netInterface
}

// SuppressARP makes the switch a fabric, in which each of the nodes has a leaf.
func (s *Segment) SuppressARP(kind Leaf, nodes ...*Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := &fabric{Leaf: kind, routes: map[netip.Addr]route{s.Gateway.addrs[0]: {mac: s.Gateway.MAC}}}
	isLeaf := map[*netInterface]bool{}
	for _, n := range nodes {
		isLeaf[n.uplink.peer] = true
	}
	s.site.intercept = func(from *netInterface, frame []byte) bool {
		p, isARP := ether.ParseARP(frame)
		if p.Sender.IsGlobalUnicast() {
			f.routes[p.Sender] = route{p.SenderMAC, from}
		}
		return isARP && !p.IsReply && isLeaf[from] && f.suppress(from, p, frame[0]&1 == 0)
	}
}

// suppress answers a request if the leaf does so, and reports whether the request ends there.
func (f *fabric) suppress(from *netInterface, p ether.ARP, isUnicast bool) bool {
	holder, isKnown := f.routes[p.Target]
	switch {
	case f.DropsProbes && (p.Sender.IsUnspecified() || p.Sender == p.Target):
		return !isUnicast
	case !isKnown, p.Sender == p.Target, isUnicast && !f.AnswersUnicast:
		return false
	case holder.port != from:
		var delay time.Duration
		if p.Sender.IsUnspecified() {
			delay = f.ProbeDelay
		}
		reply := ether.ARPFrame(ether.ARPOpReply, p.SenderMAC, holder.mac, p.Target, p.SenderMAC, p.Sender)
		from.segment.after(delay, func() { from.send(reply, nil) })
	}
	return !isUnicast
}
