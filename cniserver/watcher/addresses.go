// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// claimTime is how long other hosts have to defend an address. Switches that validate source addresses wait equally
	// long (TENT_LT in RFC 6620, 4). It ends before a guest begins to use the address (RFC 4862, 5.1).
	claimTime = 500 * time.Millisecond
	// probeInterval is the minimum time between two duplicate address probes on behalf of the guest.
	probeInterval = time.Second
)

// Addresses are the IPv6 addresses of a guest, as seen in neighbor discovery. Wherever an address comes from, the guest
// first runs duplicate address detection (RFC 4862, 5.4). If no other host claims the address, it is the guest's: first
// come, first served (FCFS SAVI, RFC 6620).
type Addresses struct {
	mac net.HardwareAddr
	max int
	// own holds the guest's addresses, with the time when the guest was last seen to use each. asked holds those that
	// it has probed, with the time of the probe.
	own, asked map[netip.Addr]time.Time
	// lastAsked is when See last returned an address to probe.
	lastAsked time.Time
}

// NewAddresses returns the addresses of a guest that already has the addresses own. The argument most limits their number.
func NewAddresses(mac net.HardwareAddr, most int, own []netip.Addr) *Addresses {
	a := &Addresses{mac: mac, max: most, own: map[netip.Addr]time.Time{}, asked: map[netip.Addr]time.Time{}}
	for _, addr := range own {
		a.own[addr] = time.Time{}
	}
	return a
}

// Verdict is the result of Addresses.See.
type Verdict struct {
	// Look is when the result of Own may change, so that the caller should call it again. The zero Time means never.
	Look time.Time
	// Ask is an address that the guest uses, but for which it was not seen to run duplicate address detection. The
	// caller must run duplicate address detection on behalf of the guest. The zero Addr stands for none.
	Ask netip.Addr
	// AskAfter is how long to wait with that.
	AskAfter time.Duration
	// Refused is an address that the guest wants or had, but that belongs to another host, or the zero Addr if there is
	// none.
	Refused netip.Addr
}

// See processes a neighbor discovery message of the guest (Neighbor) or of another host (Taken), and returns what the
// caller has to do.
func (a *Addresses) See(now time.Time, seen Sighting) (v Verdict) {
	switch s := seen.(type) {
	case Taken:
		if !s.Addr.IsValid() {
			clear(a.asked) // answers may have been missed, so each address is probed again once the guest uses it
			return v
		}
		_, had := a.own[s.Addr]
		if _, wants := a.asked[s.Addr]; had || wants {
			v.Refused, v.Look = s.Addr, now
		}
		delete(a.own, s.Addr)
		delete(a.asked, s.Addr)
	case Abandoned:
		if _, had := a.own[s.Addr]; had {
			v.Look = now
		}
		delete(a.own, s.Addr)
	case Neighbor:
		_, has := a.own[s.Addr]
		_, asks := a.asked[s.Addr]
		switch {
		case !isHost6(s.Addr) || s.Addr == podnet.LinkLocal(a.mac):
			// Every interface has a link-local address from its MAC address, so that one is not reported.
		case derivesFromOtherMAC(s.Addr, a.mac):
			v.Refused = s.Addr
		case has:
			a.own[s.Addr] = now
		case asks && !s.Tentative:
		case s.Unverified:
			v.Ask, v.AskAfter = s.Addr, readDelay
		case s.Tentative:
			if len(a.asked) < a.max {
				a.asked[s.Addr], v.Look = now, now.Add(claimTime)
			}
		case now.Sub(a.lastAsked) >= probeInterval:
			a.lastAsked, v.Ask = now, s.Addr
		}
	}
	return v
}

// isHost6 reports whether an IPv6 address can be a host's. The first address of a
// prefix belongs to the routers (RFC 4291, 2.6.1).
func isHost6(addr netip.Addr) bool {
	b := addr.As16()
	return (addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()) && addr.Is6() && !addr.Is4In6() && [8]byte(b[8:]) != [8]byte{}
}

// derivesFromOtherMAC reports whether an address is derived from another MAC address than the guest's (RFC 4291, appendix A). It
// is reserved for the host with that MAC address, even if no host has it yet.
func derivesFromOtherMAC(addr netip.Addr, mac net.HardwareAddr) bool {
	madeOf := podnet.MACOf(addr)
	return madeOf != nil && !bytes.Equal(madeOf, mac)
}

// Own returns the guest's addresses at the time now, sorted. next is when they may change without another call of See, or
// the zero Time if that never happens. If the guest has too many, Own drops the least recently used ones.
func (a *Addresses) Own(now time.Time) (all []netip.Addr, next time.Time) {
	for addr, at := range a.asked {
		if due := at.Add(claimTime); now.Before(due) {
			next = duetime.Earliest(next, due)
			continue
		}
		delete(a.asked, addr)
		a.own[addr] = now
	}
	all = slices.SortedFunc(maps.Keys(a.own), func(x, y netip.Addr) int {
		return cmp.Or(a.own[y].Compare(a.own[x]), x.Compare(y))
	})
	for _, old := range all[min(len(all), a.max):] {
		delete(a.own, old)
	}
	all = all[:min(len(all), a.max)]
	slices.SortFunc(all, netip.Addr.Compare)
	return all, next
}
