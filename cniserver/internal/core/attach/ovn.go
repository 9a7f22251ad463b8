// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ADDs take turns at polling by ARP until OVN lets their address pass. OVN pins the ports in about the order in which
// the ADDs come, so the first request of those that have waited is usually answered.
const (
	pollsAtOnce     = 2
	longestPollTurn = 500 * time.Millisecond
)

// ovnWaiter waits until OVN has installed a port and lets its address pass. If that fails, the error includes the problems
// that the controller has reported on the pod.
type ovnWaiter struct {
	vswitch     *vswitch.Switch
	pods        *podapi.Reader
	leases      *leases.Manager
	attachments *state.Store
	announcer   *announce.Announcer
	timeout     time.Duration
	log         *slog.Logger
	rejections  addRejections
	declines    *conflicts.History
	waits       *conflicts.Waits
	closing     sync.WaitGroup // sockets that are being closed
	// polls paces the ADDs that poll by ARP until OVN lets their address pass.
	polls state.Pacer
	// isNodeBusy reports whether so many ADDs are in progress that Open vSwitch may lag behind.
	isNodeBusy func() bool
	// lastProgress is when OVN has last installed a port or allowed an address for an ADD.
	lastProgress atomic.Pointer[time.Time]
	readFlows    flowReader
	// event is podapi.Writer.Event.
	event func(ctx context.Context, a state.Attachment, eventType, reason, message string)
}

// awaitPort waits until the logical port is installed on this node.
func (o *ovnWaiter) awaitPort(ctx context.Context, a *state.Add) error {
	wait, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	err := o.vswitch.AwaitInstalled(wait, a.Attachment)
	a.Installed = time.Now()
	if err == nil {
		o.noteProgress()
	}
	return o.explain(ctx, a, err)
}

// explain adds what the controller has reported, or else the state of ovn-controller, to the error of a wait for OVN. err may be nil.
func (o *ovnWaiter) explain(ctx context.Context, a *state.Add, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	problems, reason, problemsErr := o.pods.Problems(ctx, a)
	if len(problems) > 0 {
		return cnierr.WithReason(reason, fmt.Errorf("%w; %w: %q", err, ErrReportedOnPod, problems))
	}
	return errors.Join(withOVNControllerState(err, dependency.From(ctx).States()), problemsErr)
}

// awaitAddressUsable waits until OVN lets the pod send from its address, and announces it, so that the network works when
// the pod starts. If the controller rejects the address, it declines the lease and fails. If no next hop answers, the
// flows of port security decide: see confirm.go.
func (o *ovnWaiter) awaitAddressUsable(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if a.IsVM() {
		return o.leaveAddressToGuest(ctx, a)
	}
	way, err := netns.ReachabilityTarget(a.Attachment, a.Lease)
	if err != nil {
		return err
	}
	link, err := dhcp.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return err
	}
	defer o.closing.Go(func() { _ = link.Close() }) // closing the socket takes longer than the rest of this function
	if err := backoff.Sleep(ctx, firstARPDelay(a.Installed.Sub(a.Started))); err != nil {
		return err
	}
	polling, done := o.beginPolling(ctx, a.Segment())
	deadline, _ := polling.Deadline()
	wait := o.newAddressWait(way.Addr.Addr(), deadline)
	var hop netip.Addr
	var hw net.HardwareAddr
	// Older controllers report a conflict only in an Event, which is worth reading if another host answers.
	// Every ADD asks that while OVN is slow, so both frames of the question count as retransmissions.
	inUse := func(ctx context.Context) bool {
		return framebudget.From(ctx).TakeSpareTurn() && o.leases.IsAddressInUse(framebudget.Repeated(ctx), a)
	}
	rejection, err := o.unlessRejected(polling, a, podevent.Fact{Address: way.Addr.Addr()}, inUse, func(ctx context.Context) (err error) {
		hop, hw, err = probe.AwaitNextHop(ctx, link, way)
		return err
	})
	a.NextHopAnswered = err == nil
	timedOut := polling.Err() != nil
	done()
	if err == nil {
		o.noteProgress()
	}
	if err == nil && hop.Is6() { // the kernel has the router's MAC address from its advertisement
		return o.announcer.AnnounceOnce(ctx, a, link)
	}
	if err == nil {
		return errors.Join(o.announcer.AnnounceOnce(ctx, a, link), netns.SetNeighbor(a.IfName, hop, hw))
	}
	if ctx.Err() != nil {
		return err
	}
	if rejection != nil {
		return o.declineLease(ctx, a, rejection)
	}
	var patience time.Duration
	if !timedOut {
		patience = o.patienceWithoutNextHop(ctx, a)
	}
	if err := o.declineOnConflict(ctx, a, way.Addr.Addr(), patience, deadline); err != nil {
		return err
	}
	allowed, err := o.awaitAllowed(ctx, a, wait)
	if err != nil {
		return err
	}
	o.startUnconfirmed(ctx, a, wait.addr, hopOnRoutedSubnet(way), allowed)
	return o.announcer.AnnounceUntilSeen(ctx, a, link)
}

// hopOnRoutedSubnet returns the host that probe.AwaitNextHop asks for a lease, or the zero Addr if the subnet has no gateway.
func hopOnRoutedSubnet(way dhcp.Lease) netip.Addr {
	hop := way.NextHop()
	if hop == way.Server && !way.Gateway.IsValid() {
		return netip.Addr{}
	}
	return hop
}

// leaveAddressToGuest is awaitAddressUsable for a VM. The node can't ask the next hop for a guest that has yet to start. The ADD waits
// for a rejection only if another host has answered a probe. Most VMs need none: see checkRejectedLease.
func (o *ovnWaiter) leaveAddressToGuest(ctx context.Context, a *state.Add) error {
	o.announcer.PlanForVM(a)
	deadline := time.Now().Add(o.timeout)
	if a.GuestAddressInUse {
		if err := o.declineOnConflict(ctx, a, a.Lease.Addr.Addr(), answerTime, deadline); err != nil {
			return err
		}
	}
	addr := addressForGuest(a)
	if !addr.IsValid() {
		return nil
	}
	if err := backoff.Sleep(ctx, firstARPDelay(a.Installed.Sub(a.Started))); err != nil {
		return err
	}
	allowed, err := o.awaitAllowedForGuest(ctx, a, o.newAddressWait(addr, deadline))
	if err != nil {
		return err
	}
	o.startUnconfirmed(ctx, a, addr, netip.Addr{}, allowed)
	return nil
}

// addressForGuest returns the address that OVN must know before a guest boots, or the zero Addr. A guest that sets its own
// address is left to confirmguest.go, and the port of a guest which runs elsewhere gets its addresses with the migration.
func addressForGuest(a *state.Add) netip.Addr {
	switch {
	case a.GuestSetsIPv4(), a.IsMigrationTarget(), a.Guest.Absent:
		return netip.Addr{}
	case a.HasIPv4():
		return a.Lease.Addr.Addr()
	}
	return a.StaticIPv6().Addr()
}

// patienceWithoutNextHop returns how long an ADD waits for a rejection if it has no next hop to ask.
func (o *ovnWaiter) patienceWithoutNextHop(ctx context.Context, a *state.Add) time.Duration {
	switch {
	case o.leases.IsAddressInUse(ctx, a):
		return answerTime
	case a.LeasesIPv4():
		return handoverTime // the pod that has the address may answer no ARP
	}
	return 0
}

// beginPolling waits for an ADD's turn at polling by ARP, and returns the context for the polls. Its timeout starts only
// now, so that the time in the queue doesn't shorten the wait for OVN or the watch for a conflict.
func (o *ovnWaiter) beginPolling(ctx context.Context, on state.Segment) (polling context.Context, done func()) {
	endTurn := o.polls.Wait(ctx, on)
	polling, cancel := context.WithTimeout(o.allowForLag(ctx), o.timeout)
	return polling, func() {
		cancel()
		endTurn()
	}
}

// allowForLag returns the context for an exchange of frames through Open vSwitch that begins now.
func (o *ovnWaiter) allowForLag(ctx context.Context) context.Context {
	if o.isNodeBusy() {
		return framebudget.Busy(ctx)
	}
	return ctx
}

// maxFirstARPDelay is about as long as Open vSwitch takes to revalidate the flows of a busy node.
const maxFirstARPDelay = 25 * time.Millisecond

// firstARPDelay returns how long to wait before the first ARP request, so that OVN has allowed the leased address on
// the port. install is how long OVN took to install the port. A request that comes too early makes the wait longer:
// Open vSwitch caches the decision to drop it, and keeps dropping until it has revalidated its flows. Allowing the
// address passes through the same OVN components as installing the port, but rarely takes a quarter of the time:
// the API server has answered already, no interface is created, and ovs-vswitchd opens no port.
func firstARPDelay(install time.Duration) time.Duration { return min(install/4, maxFirstARPDelay) }
