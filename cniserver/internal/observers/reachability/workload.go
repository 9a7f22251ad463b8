// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// workload is what probing needs to know about an attachment.
type workload struct {
	state.Attachment
	// source is the address from which the node may send in the workload's name, or the zero Addr.
	source       netip.Addr
	prefixLength int
	// stationMAC is the MAC address that has source, if that is not the NIC's.
	stationMAC string
	// exclusive is the IPv4 address that no other host may have, or the zero Prefix.
	exclusive netip.Prefix
	// nextHop is the host on the segment that leads to the site, or the zero Addr.
	nextHop netip.Addr
	// borrowedRole is the role of nextHop if that is only the next hop of the workload's neighbors, and otherwise "".
	borrowedRole string
	// prefix is the workload's IPv4 subnet, and server the DHCP server in it. Each may be zero.
	prefix               netip.Prefix
	server               netip.Addr
	hasGateway, hasLease bool
	mtu                  int
	// lease describes the lease that the workload uses. Its Address is the zero Addr if it uses none.
	lease evidence.Server
	// renewedByNode is when the node has last renewed a guest's lease, or the zero Time if the guest has.
	renewedByNode time.Time
}

func workloadOf(p state.Port) workload {
	w := workload{Attachment: p.Attachment, mtu: p.MTU, nextHop: p.Lease.Gateway, prefix: p.Lease.Addr.Masked(), server: p.Lease.Server}
	w.hasLease = w.server.IsValid()
	if p.OVNAnswersGuest() || p.Watched != nil && p.Watched.State.Renewal.ByNode {
		w.renewedByNode = p.Lease.Acquired
	}
	if p.Lease.MTU > 0 {
		w.mtu = min(w.mtu, p.Lease.MTU)
	}
	if !p.HasIPv4() {
		w.nextHop = netip.IPv6LinkLocalAllRouters()
	}
	own := p.Addrs.OfMAC(p.MAC).Own().Where(func(a portaddr.Address) bool {
		return a.Phase == portaddr.Confirmed && a.Addr().IsGlobalUnicast() && a.Addr().Is4() == p.HasIPv4()
	})
	if len(own) > 0 && !p.AwaitsMigration() {
		w.setAddress(own[0])
	}
	if len(own) > 0 && own[0].Addr() == p.Lease.Addr.Addr() && p.HasIPv4() {
		w.lease = evidence.Server{Address: p.Lease.Server, Offer: p.Lease.Addr, Gateway: p.Lease.Gateway}
	}
	if adopted, ok := state.AdoptedIPv4(p.Adoption); ok && (len(own) == 0 || own[0].Source == portaddr.Adopted) {
		current, _ := p.Adoption.RangeOf(adopted.Addr.Addr()) // The range may have been edited since the adoption.
		w.nextHop = cmp.Or(current.Gateway, adopted.Gateway)
		w.prefix = adopted.Addr.Masked()
	}
	if len(own) == 0 {
		w.useStation()
	}
	if !w.prefix.Contains(w.server) {
		w.server = netip.Addr{}
	}
	w.hasGateway = w.nextHop.IsValid()
	w.nextHop = cmp.Or(w.nextHop, w.server)
	if p.IsGranted(w.nextHop) || w.nextHop == w.source { // the workload may itself be the gateway
		w.nextHop = netip.Addr{}
	}
	return w
}

func (w *workload) setAddress(own portaddr.Address) {
	if !w.HasVF() {
		w.source = own.Addr()
		w.prefixLength = own.Prefix.Bits()
	}
	if own.Addr().Is4() && own.Source != portaddr.Adopted { // An adopted address may move to another VM.
		w.exclusive = own.Prefix
	}
}

// useStation lets a station stand for a NIC without an address of its own, as when a guest's bridge has the only lease.
func (w *workload) useStation() {
	i := slices.IndexFunc(w.Stations, func(s state.Station) bool { return s.Entry().State == podnet.StateBound })
	if i < 0 {
		return
	}
	station := w.Stations[i].Entry()
	w.nextHop = station.Gateway
	w.prefix = station.Addr.Masked()
	w.server = station.Server
	w.lease = evidence.Server{Address: station.Server, Offer: station.Addr, Gateway: station.Gateway}
	if w.IsVM() && !w.HasVF() && !w.AwaitsMigration() { // A guest confirms both addresses before each probe.
		w.stationMAC = station.MAC
		w.source = station.Addr.Addr()
		w.prefixLength = station.Addr.Bits()
	}
}

func (w workload) sourceMAC() string { return cmp.Or(w.stationMAC, w.MAC) }

// asSource returns the attachment with the MAC address from which probes are sent.
func (w workload) asSource() state.Attachment {
	a := w.Attachment
	a.MAC = w.sourceMAC()
	return a
}

func (w workload) scope() scope {
	switch {
	case w.Segment().IsRouted():
		return scope{}
	case w.nextHop.IsValid():
		return scope{nextHop: w.nextHop}
	}
	return scope{prefix: w.prefix}
}

// peerRole says what kind of host the peer is.
func (w workload) peerRole() string {
	switch {
	case w.Segment().IsRouted(), !w.nextHop.IsValid():
		return ""
	case w.borrowedRole != "":
		return w.borrowedRole
	case w.hasGateway:
		return siterules.RoleGateway
	}
	return siterules.RoleDHCPServer
}

// peer returns the host whose reply shows that the workload reaches the site.
func (w workload) peer() netip.Addr {
	if w.Segment().IsRouted() {
		return w.RelayNextHop
	}
	return w.nextHop
}

func (w workload) sourcePrefix() netip.Prefix { return netip.PrefixFrom(w.source, w.prefixLength) }

// hasOwnPeer reports whether the peer of the workload's subnet is also its own. A pod that has lost its lease still needs its
// gateway, but a guest's NIC that uses no address doesn't.
func (w workload) hasOwnPeer() bool {
	if !w.IsVM() && !w.prefix.IsValid() {
		return true
	}
	isIdle := w.IsVM() && !w.source.IsValid() && !w.HasVF() && !w.IsAudited() && !w.AwaitsMigration()
	return w.peer().IsValid() && w.borrowedRole == "" && !isIdle
}
