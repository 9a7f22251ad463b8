// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package announce reports a pod's new addresses to its neighbors, whose caches may still have the MAC address of an
// earlier holder. Before version 26.03, OVN doesn't do that for a port that was created without an address.
//
// Port security drops an announcement until OVN has the address, and nothing answers one. So an announcement is repeated
// until it is seen to leave Open vSwitch, and the physical network usually gets one frame for each address.
package announce

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const checkName reconcile.Name = "announce addresses"

const (
	// The time between two tries doubles from firstPause to longestPause. A try watches for its frame for as long, but
	// at most for longestWatch.
	firstPause, longestPause = 20 * time.Millisecond, 30 * time.Second
	longestWatch             = 250 * time.Millisecond
	// triesInAdd is how many tries an ADD makes before it lets the pod start. They take about a second.
	triesInAdd = 7
	// maxTries ends the tries after about half an hour, because no frame is seen on an uplink that bypasses the kernel.
	maxTries = 70
)

// Announcer announces each address of a pod once.
type Announcer struct {
	attachments *state.Store
	leaseOf     func(state.Attachment) (dhcp.Lease, bool)
	reconciler  *reconcile.Reconciler

	mu sync.Mutex
	// tries counts the tries for each address, by the attachment's key. An announced address has maxTries.
	tries map[string]map[netip.Addr]int
}

// New returns an Announcer. The present addresses count as announced, so that a restart of the daemon sends nothing.
// The caller registers the Announcer's Check with r.
func New(attachments *state.Store, leaseOf func(state.Attachment) (dhcp.Lease, bool), r *reconcile.Reconciler) *Announcer {
	n := &Announcer{attachments: attachments, leaseOf: leaseOf, reconciler: r, tries: map[string]map[netip.Addr]int{}}
	for key, a := range attachments.All() {
		for addr := range n.pendingOfRunningPod(a) {
			n.setTries(key, addr, maxTries)
		}
	}
	return n
}

// addressesOf returns the addresses that a pod has to announce. An IPv6 address that is derived from the MAC address
// can't have had another one, and a virtual IP is announced by the member that takes it.
func addressesOf(a state.Attachment, lease dhcp.Lease) (addrs []netip.Addr) {
	if lease.Addr.Addr().Is4() {
		addrs = append(addrs, lease.Addr.Addr())
	}
	if a.IPv6 == nil {
		return addrs
	}
	for _, p := range a.IPv6.Addrs {
		if !podif.IsEUI64(p.Addr(), a.HardwareAddr()) {
			addrs = append(addrs, p.Addr())
		}
	}
	return addrs
}

// AnnounceOnce announces the addresses of an ADD that has seen OVN let them pass.
func (n *Announcer) AnnounceOnce(ctx context.Context, a *state.Add, link *dhcp.Link) error {
	for addr := range n.pending(a.Attachment, a.Lease) {
		if err := rawlink.SendOnce(ctx, (*rawlink.Link)(link), ether.AnnouncementFrame(a.HardwareAddr(), addr)); err != nil {
			return err
		}
		n.setTries(a.Key(), addr, maxTries)
	}
	return nil
}

// AnnounceUntilSeen announces the addresses of any other ADD. If OVN takes too long, the Check goes on.
func (n *Announcer) AnnounceUntilSeen(ctx context.Context, a *state.Add, link *dhcp.Link) error {
	for range triesInAdd {
		next, err := n.try(ctx, a.Attachment, link, n.pending(a.Attachment, a.Lease))
		if err != nil || next == reconcile.Done {
			return err
		}
	}
	n.reconciler.Schedule(checkName, a.Key(), firstPause)
	return nil
}

// Check returns the check that announces the addresses that a pod gets after its ADD.
func (n *Announcer) Check() reconcile.Check {
	return reconcile.Check{
		Name: checkName, Run: n.announceNew,
		DueOnUpdate: func(_ *corev1.Pod, a state.Attachment) bool { return len(n.pendingOfRunningPod(a)) > 0 },
		UpdateDelay: firstPause,
		Failure:     "can't announce a pod's address to its neighbors; will retry", LogOnce: true,
	}
}

func (n *Announcer) announceNew(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	pending := n.pendingOfRunningPod(a)
	if len(pending) == 0 {
		return reconcile.Done, nil
	}
	link, err := dhcp.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return reconcile.Done, err
	}
	defer link.Close()
	return n.try(a.WithFrameBudget(ctx), a, link, pending)
}

// try sends one announcement for each pending address, and returns the pause before the next try, or reconcile.Done.
func (n *Announcer) try(ctx context.Context, a state.Attachment, link *dhcp.Link, pending map[netip.Addr]int) (next time.Duration, err error) {
	for addr, tries := range pending {
		pause := backoff.Delay(firstPause, longestPause, tries)
		frame := ether.AnnouncementFrame(a.HardwareAddr(), addr)
		left, err := rawlink.SendAndWatch(ctx, (*rawlink.Link)(link), frame, min(pause, longestWatch))
		if err != nil {
			return reconcile.Done, err
		}
		if left {
			n.setTries(a.Key(), addr, maxTries)
			continue
		}
		n.setTries(a.Key(), addr, tries+1)
		if next == reconcile.Done || pause < next {
			next = pause
		}
	}
	return next, nil
}

// pendingOfRunningPod is pending for an attachment whose ADD has ended. A VM has no pending addresses.
func (n *Announcer) pendingOfRunningPod(a state.Attachment) map[netip.Addr]int {
	if a.State != state.Live || a.IsVM() || n.attachments.IsReplaced(a) {
		return nil
	}
	lease, _ := n.leaseOf(a) // the zero Lease has no address
	return n.pending(a, lease)
}

// pending returns the tries so far for each address that has yet to be announced. It forgets the addresses that the pod
// has lost, since another host may use them before the pod gets them back.
func (n *Announcer) pending(a state.Attachment, lease dhcp.Lease) map[netip.Addr]int {
	addrs := addressesOf(a, lease)
	n.mu.Lock()
	defer n.mu.Unlock()
	tries := n.tries[a.Key()]
	maps.DeleteFunc(tries, func(addr netip.Addr, _ int) bool { return !slices.Contains(addrs, addr) })
	pending := map[netip.Addr]int{}
	for _, addr := range addrs {
		if tries[addr] < maxTries {
			pending[addr] = tries[addr]
		}
	}
	return pending
}

func (n *Announcer) setTries(key string, addr netip.Addr, tries int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.tries[key] == nil {
		n.tries[key] = map[netip.Addr]int{}
	}
	n.tries[key][addr] = tries
}

// Forget removes what is known of an attachment.
func (n *Announcer) Forget(_ context.Context, a state.Attachment) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.tries, a.Key())
	return nil
}
