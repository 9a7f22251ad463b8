// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package stations decides which further DHCP clients a guest's NIC has, such as nested VMs. It does no I/O.
//
// A MAC address becomes a station in three steps (admission.go). The node hears its DHCP request, checks that no gateway or
// server has it, and lists it in the pod's annotation. The controller then admits or rejects it. From its listing on, a
// [watcher.State] follows the station's lease like that of a guest. A station is removed when it has no lease, or no
// longer answers ARP (ageing.go). It moves here from another NIC of the namespace once it is silent there (takeover.go).
//
// The caller passes on what it sees, calls [NIC.Advance], carries out the returned [Work], and calls Advance again at
// [NIC.Deadline].
package stations

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// A NIC's stations are written baseWrites times a minute, and writesPerStation times more for each that is granted.
	// A station that fails over to the NIC and back takes six writes.
	baseWrites, writesPerStation = 30, 6
	// repairDelay is how long an entry may differ from the last write. The pod's updates reach the node with a delay.
	repairDelay = 2 * time.Second
)

// NIC holds the stations of one attachment. It is not safe for concurrent use.
type NIC struct {
	limit    int
	stations []*station // the oldest first

	// newcomers have asked for a lease, and wait for a check of their MAC address or for a free place.
	newcomers []*Request
	// checking says that a Check is under way, and probing that a Probe is.
	checking, probing bool
	// nextProbeForRoom is the earliest time at which a newcomer can cause a Probe.
	nextProbeForRoom time.Time
	rejections       []rejection

	// changed says that the stations differ from the last write.
	changed bool
	// written is the last write. repairAt is when to repeat it because the entry differs, or the zero Time.
	written  []podnet.Station
	repairAt time.Time

	writes, checks, warnings perMinute
	// events, released and takenOver wait for the next Advance.
	events              []Event
	released, takenOver []dhcp.Lease
}

// station is a listed station.
type station struct {
	state.Station
	// conflicts says that its lease belongs to another client, so the node must not release it.
	conflicts bool
	// recheckAt is when to check its MAC address again, or the zero Time if the last check was final.
	recheckAt time.Time
	// reported is the address of its last Event StationLeased.
	reported netip.Addr
	// request has yet to be sent again, or is nil.
	request  *Request
	takeover takeover.Progress
	// rejection is the controller's message with the offer of a takeover. It is reported if the holder keeps answering.
	rejection string
	liveness
}

// Work is what the caller has to do for a NIC.
type Work struct {
	// Write says that Stations have to be written to the attachment's record and to the annotation. If that fails, the
	// caller tries again.
	Write    bool
	Stations []state.Station
	// Check is nil, or has to be answered with FinishCheck. Probe is nil, or has to be answered with FinishProbe.
	Check *Check
	Probe *Probe
	// Each of HolderChecks has to be answered with FinishHolderCheck, and each of Resend with FinishResend.
	HolderChecks []HolderCheck
	Resend       []Request
	// TakenOver holds the new leases of stations that have moved here. OVN drops their first ARP requests.
	TakenOver []dhcp.Lease
	// Release holds the leases of removed stations.
	Release []dhcp.Lease
	Events  []Event
}

// New returns a NIC that may have limit stations, with those from the attachment's record.
func New(now time.Time, limit int, recorded []state.Station) *NIC {
	n := &NIC{
		limit:    limit,
		changed:  true, // the last write of an earlier daemon may have failed
		writes:   perMinute{limit: baseWrites + writesPerStation*limit},
		checks:   perMinute{limit: baseChecks + checksPerStation*limit},
		warnings: perMinute{limit: warningsPerMinute},
	}
	for _, s := range recorded {
		n.add(now, s).recheckAt = now.Add(recheckInterval)
	}
	return n
}

func (n *NIC) add(now time.Time, recorded state.Station) *station {
	s := &station{Station: recorded, reported: recorded.Port.Lease.Addr.Addr(), liveness: newLiveness(now)}
	n.stations = append(n.stations, s)
	n.changed = true
	return s
}

func (n *NIC) remove(s *station) {
	n.stations = slices.DeleteFunc(n.stations, func(other *station) bool { return other == s })
	n.changed = true
}

// find returns the station with a MAC address, or nil.
func (n *NIC) find(mac string) *station {
	i := slices.IndexFunc(n.stations, func(s *station) bool { return s.MAC == mac })
	if i < 0 {
		return nil
	}
	return n.stations[i]
}

// MACs returns the MAC addresses of the stations, whose frames the caller has to watch.
func (n *NIC) MACs() (macs []string) {
	for _, s := range n.stations {
		macs = append(macs, s.MAC)
	}
	return macs
}

// Uses reports whether a station has the MAC address or the IP address of a lease.
func (n *NIC) Uses(lease dhcp.Lease) bool {
	return slices.ContainsFunc(n.stations, func(s *station) bool {
		return s.MAC == lease.HardwareAddr.String() || s.Port.Lease.Addr.Addr() == lease.Addr.Addr()
	})
}

// OnSighting handles what the watcher has seen of a station.
func (n *NIC) OnSighting(now time.Time, mac string, seen watcher.Sighting) {
	s := n.find(mac)
	if s == nil {
		return
	}
	s.noteSighting(now, seen)
	n.apply(now, s, seen)
}

// apply passes a sighting to the state of a station's lease.
func (n *NIC) apply(now time.Time, s *station, seen watcher.Sighting) {
	if s.hasLease() {
		s.lastLeased = now
	}
	second := s.Port.Second.Addr
	var effects watcher.Effects
	s.Port, effects = guestlease.Next(now, s.Port, seen)
	if s.Port.Second.Addr != second {
		s.hasNewSecondLease = s.Port.Second.Addr.IsValid()
	}
	if !s.Admitted {
		return
	}
	n.changed = n.changed || effects.Publish != nil
	n.reportLease(s)
	for _, e := range effects.Events {
		if isAboutBadTraffic(e) {
			e.Message = fmt.Sprintf("nested DHCP client %s: %s", s.MAC, e.Message)
			n.warn(now, s.MAC, e)
		}
	}
}

// isAboutBadTraffic reports whether an Event of a station's state is worth reporting. Those about its lease would read as if
// the VM had lost its own.
func isAboutBadTraffic(e watcher.Event) bool {
	return slices.Contains([]string{watcher.ReasonAddressRefused, watcher.ReasonClaimDropped, watcher.ReasonOverrun}, e.Reason)
}

// reportLease creates an Event if a station is bound to another address than in its last one.
func (n *NIC) reportLease(s *station) {
	lease := s.Port.Lease
	if s.Port.Phase != podnet.StateBound || lease.Addr.Addr() == s.reported {
		return
	}
	s.reported = lease.Addr.Addr()
	if s.Term > 0 {
		n.takenOver = append(n.takenOver, lease)
	}
	message := fmt.Sprintf("nested DHCP client %s has %s from DHCP server %s", s.MAC, s.reported, lease.Server)
	n.events = append(n.events, Event{watcher.Event{Reason: podevent.StationLeased, Message: message}, s.MAC})
}

// Event is an Event about the station, or the unknown sender, with a MAC address.
type Event struct {
	watcher.Event
	MAC string
}

// warningsPerMinute limits the warnings about all stations of a NIC, since a guest can make up any number of stations.
const warningsPerMinute = 10

// warn creates a warning, and reports whether the limit has allowed that.
func (n *NIC) warn(now time.Time, mac string, e watcher.Event) bool {
	if !n.warnings.take(now) {
		return false
	}
	e.Warning = true
	n.events = append(n.events, Event{e, mac})
	return true
}

// OnEntry handles the attachment's entry in the pod's annotation.
func (n *NIC) OnEntry(now time.Time, e podnet.Entry) {
	n.applyAdmission(now, e.Admission)
	switch {
	case slices.EqualFunc(e.Stations, n.written, sameExceptExpiry):
		n.repairAt = time.Time{}
	case n.repairAt.IsZero():
		n.repairAt = now.Add(repairDelay)
	}
}

// sameExceptExpiry compares two stations whose times may be by different clocks.
func sameExceptExpiry(a, b podnet.Station) bool {
	a.Expires, b.Expires = time.Time{}, time.Time{}
	// An older controller drops these whenever it writes.
	a.Identity = b.Identity
	a.Renewal = b.Renewal
	return a == b
}

// Advance runs the timers that are due, and returns what there is to do.
func (n *NIC) Advance(now time.Time) (w Work) {
	for _, s := range slices.Clone(n.stations) {
		if isDue(now, s.Port.Deadline()) {
			n.apply(now, s, watcher.Tick{})
		}
		if isDue(now, s.leaselessUntil()) {
			n.retire(s, fmt.Sprintf("it has had no lease for %v", leaselessLimit))
		}
	}
	w.Probe = n.beginProbe(now)
	w.Check = n.beginCheck(now)
	w.HolderChecks = n.beginHolderChecks(now)
	w.Resend = n.beginResends()
	if isDue(now, n.nextWrite(now)) {
		w.Write, w.Stations = true, n.beginWrite(now)
	}
	w.Events, n.events = n.events, nil
	w.Release, n.released = n.released, nil
	w.TakenOver, n.takenOver = n.takenOver, nil
	return w
}

func (n *NIC) beginWrite(now time.Time) (stations []state.Station) {
	n.writes.take(now)
	n.changed, n.repairAt, n.written = false, time.Time{}, nil
	for _, s := range n.stations {
		stations = append(stations, s.Station)
		n.written = append(n.written, s.Entry())
	}
	return stations
}

// nextWrite returns when the stations are to be written, or the zero Time if there is nothing to write.
func (n *NIC) nextWrite(now time.Time) time.Time {
	if !n.changed && n.repairAt.IsZero() {
		return time.Time{}
	}
	at := n.writes.next(now)
	if !n.changed {
		return latest(at, n.repairAt)
	}
	return at
}

// Deadline returns when Advance has to be called even if nothing is seen, or the zero Time for never.
func (n *NIC) Deadline(now time.Time) time.Time {
	at := n.nextWrite(now)
	for _, s := range n.stations {
		at = duetime.Earliest(at, s.Port.Deadline(), s.leaselessUntil(), s.takeover.Due)
		if !n.probing {
			at = duetime.Earliest(at, s.probeTime())
		}
		if !n.checking {
			at = duetime.Earliest(at, s.recheckAt)
		}
	}
	return at
}

// perMinute limits how often something happens within any minute.
type perMinute struct {
	limit int
	times []time.Time // the latest ones, the oldest first
}

// next returns the first time from now on at which take succeeds.
func (p *perMinute) next(now time.Time) time.Time {
	if len(p.times) < p.limit {
		return now
	}
	return latest(now, p.times[0].Add(time.Minute))
}

// take counts one more time, unless that exceeds the limit.
func (p *perMinute) take(now time.Time) bool {
	if p.next(now).After(now) {
		return false
	}
	p.times = append(p.times, now)
	p.times = p.times[max(0, len(p.times)-p.limit):]
	return true
}

// isDue reports whether a time has come. The zero Time stands for never.
func isDue(now, at time.Time) bool { return !at.IsZero() && !now.Before(at) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
