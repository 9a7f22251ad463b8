// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestPort is all that the node knows about a watched NIC.
type guestPort struct {
	key string
	// record is the attachment's record as it was when the watch began. The port owns the fields Adoption, Claims,
	// LeaseUnused and Stations, and keeps them current for its next task.
	record state.Attachment
	// state follows the guest's own lease, and changes only by guestlease.Next. adoption is nil if the node doesn't follow the
	// guest's addresses. stations is nil unless the guest runs here, and may have some.
	state    watcher.State
	adoption *portAdoption
	stations *stations.NIC
	// entries counts the versions of the entry that the watch has delivered.
	entries int
	// watchedStations are the MAC addresses that have a port in the watcher.
	watchedStations []string
	// borrowed has the addresses of the guest's other NICs that this one has used.
	borrowed map[netip.Addr]borrowedAddress
	detour   detourChecks
	// leaseClients has an item for each key of clients, and for stations that were removed while they asked for a lease.
	leaseClients map[string]*guestlease.Client
	// otherUse and isAudited are as in leaserules.DHCPClient, according to the last update of the pod.
	otherUse  string
	isAudited bool
	// arrived is when the guest has migrated to the port, if this daemon has seen that.
	arrived time.Time
	// hasSeenReports says that the port has seen the entry as the previous daemon has left it.
	hasSeenReports bool
	// byClientID is state.GuestPort.ByClientID.
	byClientID netip.Addr
	// hadLease is state.GuestPort.HadLease.
	hadLease bool
	// provisional is the address of a lease that only the ADD has held, or the zero Addr.
	provisional netip.Addr
	declined    nodeDecline
	// offered is the address that a server offers in place of a refused one, according to the entry.
	offered netip.Addr

	migration
	claimChecks
	tasks

	// jobContext is that of the port's jobs. It is nil until the port is first advanced.
	jobContext context.Context
	cancelJobs context.CancelFunc
	// isBroken says that advancing the port has panicked. It starts no more jobs, and waits for its restart.
	isBroken bool
}

// newGuestPort returns a port that goes on from an attachment's record, whether that is from an ADD, from the state
// directory or from Open vSwitch. w stands for a.Watched.
func newGuestPort(now time.Time, a state.Attachment, w state.GuestPort) *guestPort {
	p := &guestPort{key: a.Key(), record: a, state: w.State, hadLease: w.HadLease, byClientID: w.ByClientID}
	p.awaited = w.Awaited
	p.todo = portTask{publish: w.Unpublished, sync: a.AdoptionUnsynced, unused: w.Unused}
	p.follow(now, a.Stations)
	p.former = guestlease.Returned{Ack: watcher.Ack{Lease: w.Former.Lease}, Renewal: w.Former.Renewal}
	if w.Former.Lease.Addr.IsValid() && !duetime.IsDue(now, w.Former.Lease.Expires) {
		p.planReturn(now.Add(guestlease.OwnClientTime))
	}
	if w.Unannounced && !w.Awaited {
		p.announcing = &announcing{due: now}
	}
	return p
}

// follow begins to follow the guest's own lease, and those of some stations.
func (p *guestPort) follow(now time.Time, others []state.Station) {
	p.record.Stations = others
	if limit := p.record.MaxStations(); limit > 0 && !p.awaited {
		p.stations = stations.New(now, limit, others)
	}
	for name, s := range p.clients() {
		var watched guestlease.Watched
		if name == ownClient {
			watched = guestlease.Watched{Unseen: p.record.HasVF(), StaticOnly: p.record.StaticOnly}
		}
		*s, _ = guestlease.Next(now, *s, watched)
	}
	p.updateRenewal(now)
}

// standing returns the standing of the guest's own lease.
func (p *guestPort) standing(now time.Time) standing.Standing {
	return guestlease.StandingOf(now, p.state)
}

// handleSighting updates the state of the guest's own lease after an observation, such as a frame of the guest.
func (p *guestPort) handleSighting(now time.Time, seen watcher.Sighting) {
	if p.awaited {
		if watcher.Announces(seen) {
			p.markGuestArrived()
		}
		return
	}
	if p.followDecline(seen) {
		return
	}
	// ARP from a virtual IP doesn't mean that the guest has changed its own address.
	if arp, ok := seen.(watcher.ARP); ok && p.record.IsVirtualIP(arp.Sender) || p.isFromSecondLease(seen) {
		return
	}
	p.noteLateUse(now, seen)
	p.client(now, ownClient).NoteFrame(now, p.state, seen)
	if p.state.Answered {
		p.planGuestDHCP(seen)
	}
	if p.usesFormerLease(now, seen) {
		p.planReturn(now)
	}
	if c := addressClaimFromSighting(now, p.state, seen); c != nil {
		p.deferAddressClaim(now, c)
		return
	}
	p.applySighting(now, seen)
	if startsConflictDetection(seen) {
		p.settled = now.Add(settleTime)
	}
}

// applySighting applies an observation to the port's state at once.
func (p *guestPort) applySighting(now time.Time, seen watcher.Sighting) {
	old := p.state
	var effects watcher.Effects
	p.state, effects = guestlease.Next(now, old, seen)
	p.updateRenewal(now)
	p.planSecondLeaseCheck(now, old)
	if old.Lease.Addr.Addr() != p.state.Lease.Addr.Addr() {
		if isChosenByClientID(now, old, p.state.Lease) {
			p.byClientID = p.state.Lease.Addr.Addr()
		}
		p.former = guestlease.ReturnEvent(now, old, p.state, seen)
		if _, hasReturned := seen.(guestlease.Returned); p.former.Lease.Addr.IsValid() && !hasReturned {
			p.planReturn(now.Add(guestlease.OwnClientTime))
		}
	}
	p.plan(portTask{changed: differInPersistentFields(old, p.state), unused: effects.Unused, publish: effects.Publish != nil})
	for _, event := range p.withoutAdoptionEvents(effects.Events) {
		event.Warning = event.Warning && !p.isHarmless(now, event)
		p.plan(portTask{events: []stations.Event{{Event: event}}})
	}
}

// onGuestPresent records that the guest runs in the port's pod.
func (p *guestPort) onGuestPresent(now time.Time) {
	if p.state.Absent {
		p.handleSighting(now, watcher.Present{})
	}
}

// onAddressLearned records an address that the controller has learned for the guest.
func (p *guestPort) onAddressLearned(now time.Time, lease dhcp.Lease) {
	if lease.Addr.Addr() != p.state.Lease.Addr.Addr() {
		p.handleSighting(now, watcher.Learned{Lease: lease})
	}
}

// onEntry applies the controller's answers in the port's entry.
func (p *guestPort) onEntry(now time.Time, e podnet.Entry) {
	if e.MAC.String() != p.record.MAC || e.DHCP.State == "" { // without a state, the entry is older than what the ADD has read
		return
	}
	p.entries++
	p.offered = e.DHCP.Renewal.Refusal.Offered
	p.correctProvisional(e)
	if p.awaited {
		p.lastEntry = &e
	}
	if p.adoption != nil {
		p.applyOffer(now, e)
	}
	if p.stations != nil {
		p.stations.OnEntry(now, e)
	}
	if lease := podapi.LearnedLease(p.record, e); lease != nil && p.state.Chooses {
		p.onAddressLearned(now, *lease)
	}
}

// differInPersistentFields reports whether two states differ in a field that the daemon needs after a restart. Other
// fields, such as the time when the guest last began a new DHCP exchange, are not worth a write.
func differInPersistentFields(old, now watcher.State) bool {
	return old.Phase != now.Phase || old.Confirmed != now.Confirmed || old.Void != now.Void || old.Lease.MTU != now.Lease.MTU ||
		old.Lease.Addr != now.Lease.Addr || !old.Lease.Expires.Equal(now.Lease.Expires) || old.Probe.Addr != now.Probe.Addr ||
		old.Absent != now.Absent || old.MayOverrideServer != now.MayOverrideServer || old.Untimed != now.Untimed || old.HasAdopted != now.HasAdopted ||
		old.Renewal.Ended != now.Renewal.Ended || old.Renewal.Why != now.Renewal.Why || old.Renewal.LapsedIdentity != now.Renewal.LapsedIdentity ||
		old.Second.Addr != now.Second.Addr || !old.Second.Expires.Equal(now.Second.Expires)
}
