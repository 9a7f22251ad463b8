// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// leaselessLimit is how long a station stays without a lease.
	leaselessLimit = time.Minute
	// A station is probed when it has sent no ARP or DHCP for probeInterval. It is removed after maxMisses probes in a row
	// that it hasn't answered.
	probeInterval = time.Minute
	maxMisses     = 5
	// settleTime is how long after a DHCP message or an ARP probe a station may still be checking its address (RFC 5227).
	// Meanwhile it wouldn't answer, and would mistake the node's probe for a conflict.
	settleTime = 5 * time.Second
)

// liveness is what is known of whether a station still exists.
type liveness struct {
	// lastLeased is when it was last known to have a lease, or else when it was listed or admitted.
	lastLeased time.Time
	// nextProbe is when to probe it, and settled the earliest time at which it may be probed.
	nextProbe, settled time.Time
	misses             int
	// hasNewSecondLease says that another DHCP client with its MAC address has got a lease, and may have replaced the first.
	hasNewSecondLease bool
}

func newLiveness(now time.Time) liveness {
	return liveness{lastLeased: now, nextProbe: now.Add(probeInterval), settled: now.Add(settleTime)}
}

func (l *liveness) noteSighting(now time.Time, seen watcher.Sighting) {
	l.misses, l.nextProbe = 0, now.Add(probeInterval)
	if arp, ok := seen.(watcher.ARP); !ok || arp.Sender.IsUnspecified() {
		l.settled = now.Add(settleTime)
	}
}

func (s *station) hasLease() bool { return s.Admitted && s.Port.Lease.Addr.IsValid() && !s.isVoid() }

// isVoid reports whether a RELEASE or a NAK has ended the station's lease. That doesn't depend on the time.
func (s *station) isVoid() bool { return guestlease.StandingOf(time.Time{}, s.Port).IsVoid() }

// leaselessUntil returns when a station without a lease is removed, or the zero Time if it has one. After a NAK or a RELEASE,
// the caller's check decides that.
func (s *station) leaselessUntil() time.Time {
	if s.hasLease() || s.isVoid() && s.Port.Renewal.Pending {
		return time.Time{}
	}
	return s.lastLeased.Add(leaselessLimit)
}

// probeTime returns when a station is to be probed, or the zero Time if it has no address to ask for.
func (s *station) probeTime() time.Time {
	switch {
	case !s.hasLease():
		return time.Time{}
	case s.hasNewSecondLease:
		return s.settled
	}
	return latest(s.nextProbe, s.settled)
}

// Probe asks the guest by ARP for the addresses of some stations.
type Probe struct {
	Addrs []netip.Addr
	// GuestRuns says that the guest has just sent DHCP. Otherwise silence counts only if something else in the guest
	// answers, so that a paused VM loses no station. KnownAddrs are the addresses of the other stations, for that purpose.
	GuestRuns  bool
	KnownAddrs []netip.Addr

	began   time.Time
	forRoom bool // a newcomer waits for a place
}

// beginProbe returns the Probe that is due, or nil. If the NIC is full, a newcomer causes one of all stations.
func (n *NIC) beginProbe(now time.Time) *Probe {
	if n.probing {
		return nil
	}
	needsRoom := len(n.newcomers) > 0 && len(n.stations) >= n.limit
	if needsRoom && now.Before(n.nextProbeForRoom) {
		n.rejectNewcomersWithoutRoom(now)
		needsRoom = false
	}
	p := &Probe{GuestRuns: needsRoom, began: now, forRoom: needsRoom}
	for _, s := range n.stations {
		switch addr := s.Port.Lease.Addr.Addr(); {
		case !s.hasLease() || now.Before(s.settled):
		case needsRoom || isDue(now, s.probeTime()):
			p.Addrs = append(p.Addrs, addr)
			p.GuestRuns = p.GuestRuns || s.hasNewSecondLease
			s.nextProbe, s.hasNewSecondLease = now.Add(probeInterval), false
		default:
			p.KnownAddrs = append(p.KnownAddrs, addr)
		}
	}
	if needsRoom {
		n.nextProbeForRoom = now.Add(firstRetry)
	} else if len(p.Addrs) == 0 {
		return nil
	}
	n.probing = true
	return p
}

// FinishProbe handles the result of a Probe. silent are those of its Addrs that a running guest hasn't answered for.
func (n *NIC) FinishProbe(now time.Time, p Probe, silent []netip.Addr) {
	n.probing = false
	for _, s := range slices.Clone(n.stations) {
		addr := s.Port.Lease.Addr.Addr()
		if !slices.Contains(silent, addr) || s.settled.After(p.began) { // it may have started over during the probe
			continue
		}
		s.misses++
		switch {
		case s.Port.Second.Addr.IsValid():
			n.apply(now, s, watcher.Abandoned{Addr: addr})
		case p.forRoom && n.lacksRoom():
			n.retire(s, "it doesn't answer ARP, and a new DHCP client needs its place")
			n.nextProbeForRoom = now // several containers may have restarted with new MAC addresses
		case s.misses >= maxMisses:
			n.retire(s, fmt.Sprintf("it hasn't answered ARP for %v", maxMisses*probeInterval))
		}
	}
	if p.forRoom {
		n.rejectNewcomersWithoutRoom(now)
	}
}

func (n *NIC) lacksRoom() bool {
	return len(n.newcomers) > 0 && len(n.stations)+len(n.newcomers) > n.limit
}

// rejectNewcomersWithoutRoom rejects the latest newcomers, until there is a place for each of the others.
func (n *NIC) rejectNewcomersWithoutRoom(now time.Time) {
	for n.lacksRoom() {
		n.rejectForNow(now, n.newcomers[len(n.newcomers)-1].MAC, fmt.Errorf(
			"the NIC has all %d nested DHCP clients that are granted; stop one, or have a cluster administrator grant more and restart the VM", n.limit))
	}
}

// retire removes a station that is gone, and releases its lease.
func (n *NIC) retire(s *station, why string) {
	n.remove(s)
	if s.hasLease() && !s.conflicts {
		n.released = append(n.released, s.Port.Lease)
	}
	if s.Admitted {
		message := fmt.Sprintf("nested DHCP client %s is removed: %s", s.MAC, why)
		n.events = append(n.events, Event{watcher.Event{Reason: podevent.StationRemoved, Message: message}, s.MAC})
	}
}
