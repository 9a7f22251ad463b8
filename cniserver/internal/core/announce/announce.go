// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package announce reports the new addresses of pods and guests to their neighbors, whose caches may still have the MAC
// address of an earlier holder. The controller keeps OVN from doing that, because OVN's frames ignore the frame budget.
// A guest may announce an address itself, but often before port security allows it.
//
// Port security drops an announcement until OVN has the address, and nothing answers one. So an announcement is tried
// until it is seen to leave Open vSwitch. A busy neighbor may miss that frame, so it is repeated once, as in RFC 5227.
package announce

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are the names of the Announcer's checks.
const (
	checkSend   reconcile.Name = "announce addresses"
	checkRecord reconcile.Name = "record announcements"
)

const (
	// longestWatch is the longest time for which a try watches for its frame.
	longestWatch = 250 * time.Millisecond
	// longestRetry bounds how long an announcement lags behind the start of its guest.
	longestRetry = time.Second
	// triesInAdd is how many tries an ADD makes before it lets the pod start. They take about a second.
	triesInAdd = 7
)

// Announcer announces each new address of an attachment.
type Announcer struct {
	attachments *state.Store
	entryOf     func(state.Attachment) podnet.Entry
	links       links.Opener
	prober      *probe.Prober
	reconciler  *reconcile.Reconciler

	mu sync.Mutex
	// schedules are indexed by the attachment's key.
	schedules map[string]schedule
}

// New returns an Announcer. entryOf returns an entry with an attachment's present lease and IPv6 addresses. The caller
// registers the Announcer's Checks.
func New(attachments *state.Store, opener links.Opener, prober *probe.Prober, reconciler *reconcile.Reconciler, entryOf func(state.Attachment) podnet.Entry) *Announcer {
	n := &Announcer{attachments: attachments, entryOf: entryOf, links: opener, prober: prober, reconciler: reconciler, schedules: map[string]schedule{}}
	attachments.Survey(n.inherit)
	return n
}

// AnnounceOnce announces the addresses of a pod whose ADD has seen OVN let them pass.
func (n *Announcer) AnnounceOnce(ctx context.Context, a *state.Add, link *dhcp.Link) error {
	for _, announcement := range n.pendingInAdd(a) {
		if err := rawlink.SendOnce(ctx, (*rawlink.Link)(link), announcement.frame()); err != nil {
			return err
		}
		n.record(a.Key(), announcement.sent(time.Now()))
	}
	return nil
}

// AnnounceUntilSeen announces the addresses of any other pod during its ADD. If OVN takes too long, announceNew goes on.
func (n *Announcer) AnnounceUntilSeen(ctx context.Context, a *state.Add, link *dhcp.Link) error {
	for range triesInAdd {
		pending := n.pendingInAdd(a)
		if len(pending) == 0 {
			return nil
		}
		if err := n.try(ctx, a.Key(), (*rawlink.Link)(link), pending); err != nil {
			return err
		}
	}
	return nil
}

// PlanForVM decides which addresses of a VM's ADD the node announces. It leaves adopted ones to the guest, which may no
// longer use them.
//
// A migrating guest's addresses are announced as soon as the record shows its arrival, which it does only if the node watches
// the guest. A balance-slb bond on the old node accepts nothing but gratuitous ARP from a MAC address that it knows as local.
func (n *Announcer) PlanForVM(a *state.Add) {
	for _, announcement := range n.pendingInAdd(a) {
		switch {
		case a.AwaitsMigration():
			announcement.due = time.Now()
			announcement.needsProbe = false
			n.record(a.Key(), announcement)
		case a.Guest.Migrating, announcement.Source == portaddr.Adopted:
			n.record(a.Key(), announcement.finished())
		}
	}
}

// Checks returns the work that announces a VM's addresses and those that a pod gets after its ADD, and sends all repetitions.
func (n *Announcer) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkSend, Run: n.announceNew,
			DueOnUpdate: reconcile.AtAnyUpdate(func(a state.Attachment) bool {
				return len(n.pendingAfterAdd(a)) > 0 || n.isRecordStale(a)
			}),
			DueOnWrite:  state.Attachment.IsLive,
			UpdateDelay: firstPause, FirstRetry: firstPause, LongestRetry: longestRetry,
			Unlocked: true, // waiting for a frame must not delay the write that makes OVN let it pass
			Failure:  "can't announce an address to its neighbors; will retry", LogOnce: true,
		},
		{
			Name: checkRecord, Run: reconcile.Once(n.updateRecord),
			Failure: "can't record which addresses of a pod have been announced; will retry", LogOnce: true,
		},
	}
}

func (n *Announcer) announceNew(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	pending := n.pendingAfterAdd(a)
	if n.isRecordStale(a) {
		n.reconciler.Schedule(checkRecord, a.Key(), 0)
	}
	if len(pending) == 0 {
		return reconcile.Done, nil
	}
	if wait := time.Until(pending[0].due); wait > 0 {
		return wait, nil
	}
	due := slices.DeleteFunc(pending, func(p announcement) bool { return time.Now().Before(p.due) })
	err = n.openAndTry(a.WithFrameBudget(ctx), a, due)
	if err != nil && (a.IsVM() || n.attachments.IsRemoved(a.Key())) {
		// A guest starts some time after the ADD, and a DEL removes the interface.
		return reconcile.Done, errors.Join(reconcile.ErrNotYet, err)
	}
	return firstPause, err
}

func (n *Announcer) openAndTry(ctx context.Context, a state.Attachment, due []announcement) error {
	link, err := links.AsAttachedWorkload(n.links, a)
	if err != nil {
		return err
	}
	defer link.Close()
	due = n.withoutMoved(ctx, a, n.withSpareTurns(ctx, a.Key(), due))
	if err := n.try(ctx, a.Key(), link, due); err != nil {
		return err
	}
	for range due { // The guest's replies are counted afterwards, so that asking a guest that is still booting costs nothing.
		if err := probe.AwaitReplyTurn(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// withSpareTurns postpones the repetitions that would make other frames wait, and returns the other announcements. That comes
// before a guest is asked, because its reply leaves the node too.
func (n *Announcer) withSpareTurns(ctx context.Context, key string, due []announcement) (kept []announcement) {
	for _, a := range due {
		if a.isRepetition() && !framebudget.From(ctx).TakeSpareTurn() {
			n.record(key, a.postponed(time.Now()))
			continue
		}
		kept = append(kept, a)
	}
	return kept
}

// try sends the next frame of each announcement.
func (n *Announcer) try(ctx context.Context, key string, link *rawlink.Link, due []announcement) error {
	for _, announcement := range due {
		var err error
		if announcement.isRepetition() {
			err = n.repeat(key, link, announcement)
		} else {
			err = n.sendFirst(ctx, key, link, announcement)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendFirst sends an announcement once, and records whether it has left Open vSwitch.
func (n *Announcer) sendFirst(ctx context.Context, key string, link *rawlink.Link, a announcement) error {
	began := time.Now()
	left, err := rawlink.SendAndWatch(ctx, link, a.frame(), min(a.pause(), longestWatch))
	if err != nil {
		return err
	}
	if !left {
		n.record(key, a.dropped(began))
		return nil
	}
	n.record(key, a.sent(time.Now()))
	return nil
}

// repeat sends an announcement for the second time. It has got its turn from withSpareTurns.
func (n *Announcer) repeat(key string, link *rawlink.Link, a announcement) error {
	n.record(key, a.finished())
	return link.Send(a.frame())
}

// pendingInAdd returns the announcements for the result of an ADD, which doesn't wait for repetitions.
func (n *Announcer) pendingInAdd(a *state.Add) []announcement {
	e := podnet.Entry{MAC: a.HardwareAddr(), Static: a.Static, DHCP: podnet.DHCPStatus{State: podnet.StateBound}}
	if a.Lease.Addr.Addr().Is4() {
		e.Addrs = append(e.Addrs, a.Lease.Addr)
	}
	return slices.DeleteFunc(n.pending(a.Attachment, a.WithIPv6(e)), announcement.isRepetition)
}

// pendingAfterAdd returns the announcements of an attachment whose ADD has ended. The node can't send through a guest's
// virtual function, and must not attract the traffic of a guest that still runs elsewhere.
func (n *Announcer) pendingAfterAdd(a state.Attachment) []announcement {
	if a.State != state.Live || a.IsVM() && a.HasVF() || a.AwaitsMigration() || n.attachments.IsReplaced(a) {
		return nil
	}
	return n.pending(a, n.entryOf(a))
}

// pending updates an attachment's schedule with the addresses of an entry, and returns what is left to announce.
func (n *Announcer) pending(a state.Attachment, e podnet.Entry) []announcement {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.attachments.IsRemoved(a.Key()) { // Forget may have been called already
		return nil
	}
	s := n.schedules[a.Key()].withAddresses(time.Now(), a, a.PortAddresses(e))
	n.schedules[a.Key()] = s
	return s.pending()
}

func (n *Announcer) record(key string, outcome announcement) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.schedules[key].record(outcome)
}

// Forget removes what is known of an attachment.
func (n *Announcer) Forget(_ context.Context, a state.Attachment) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.schedules, a.Key())
	return nil
}

// Repeat schedules one more frame for each address of an attachment that has been announced.
func (n *Announcer) Repeat(key string) {
	n.planRepetitions(key)
	n.reconciler.Schedule(checkSend, key, 0)
}

func (n *Announcer) planRepetitions(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	for i, old := range n.schedules[key] {
		if old.isFinished() {
			n.schedules[key][i] = announcement{Address: old.Address, mac: old.mac, due: now, firstSent: now}
		}
	}
}

// The schedules are only in memory. Port security drops an announcement for as long as the controller is down, and the node
// daemon may restart in that time, as in an upgrade. So a pod's record lists the addresses that have been announced, and the next
// daemon announces the others. A VM has no such list, because it may migrate or give up its address while no daemon watches it.

// inherit finishes the announcements that an earlier daemon has made, which are all if the record has no list. An ordinary
// restart therefore sends nothing.
func (n *Announcer) inherit(a state.Attachment) {
	for _, announcement := range n.pendingAfterAdd(a) {
		if a.Announced == nil || slices.Contains(a.Announced, announcement.Addr()) {
			n.record(a.Key(), announcement.finished())
		}
	}
}

// Announced returns the value for the field Announced of an attachment's record.
func (n *Announcer) Announced(a state.Attachment) []netip.Addr {
	if a.IsVM() {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.schedules[a.Key()].announced()
}

// announced returns the sorted addresses that need no first frame any more. The result is never nil.
func (s schedule) announced() []netip.Addr {
	addrs := []netip.Addr{}
	for _, a := range s {
		if a.isRepetition() || a.isFinished() {
			addrs = append(addrs, a.Addr())
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func (n *Announcer) isRecordStale(a state.Attachment) bool {
	if !a.IsLive() || a.IsVM() {
		return false
	}
	return a.Announced == nil || !slices.Equal(a.Announced, n.Announced(a))
}

func (n *Announcer) updateRecord(_ context.Context, a state.Attachment) error {
	if !n.isRecordStale(a) {
		return nil
	}
	a.Announced = n.Announced(a)
	_, _ = n.attachments.Keep(a.Key(), a) // If the disk fails, SyncLater reports that and tries again.
	return nil
}
