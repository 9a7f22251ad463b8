// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
)

// workload is what probing needs to know about an attachment.
type workload struct {
	state.Attachment
	// source is the address from which the node may send in the workload's name, or the zero Addr.
	source       netip.Addr
	prefixLength int
	// exclusive is the IPv4 address that no other host may have, or the zero Prefix.
	exclusive netip.Prefix
	// nextHop is the host on the segment that leads to the site, or the zero Addr.
	nextHop netip.Addr
	mtu     int
}

func workloadOf(p state.Port) workload {
	w := workload{Attachment: p.Attachment, mtu: p.MTU, nextHop: nextHopOf(p.Lease)}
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
	if own.Addr().Is6() {
		return
	}
	if own.Source != portaddr.Adopted {
		w.exclusive = own.Prefix
		return
	}
	adopted, _ := state.AdoptedIPv4(w.Adoption) // such an address may move to another VM, so it is not exclusive
	w.nextHop = adopted.Gateway
}

func nextHopOf(lease dhcp.Lease) netip.Addr {
	if !lease.Gateway.IsValid() && lease.Addr.Contains(lease.Server) {
		return lease.Server
	}
	return lease.Gateway
}

// peer returns the host whose reply shows that the workload reaches the site.
func (w workload) peer() netip.Addr {
	if w.Segment().IsRouted() {
		return w.RelayNextHop
	}
	return w.nextHop
}

func (w workload) sourcePrefix() netip.Prefix { return netip.PrefixFrom(w.source, w.prefixLength) }
