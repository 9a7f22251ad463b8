// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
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
	timeout     time.Duration
	log         *slog.Logger
	rejections  addRejections
	closing     sync.WaitGroup // sockets that are being closed
	// polls paces the ADDs that poll by ARP until OVN lets their address pass.
	polls state.Pacer
	// isNodeBusy reports whether so many ADDs are in progress that Open vSwitch may lag behind.
	isNodeBusy func() bool
}

// awaitPort waits until the logical port is installed on this node.
func (o *ovnWaiter) awaitPort(ctx context.Context, a *state.Add) error {
	wait, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	err := o.vswitch.AwaitInstalled(wait, a.Attachment)
	a.Installed = time.Now()
	if err == nil || ctx.Err() != nil {
		return err
	}
	problems, problemsErr := o.pods.Problems(ctx, a)
	if len(problems) > 0 {
		return fmt.Errorf("%w; %w: %q", err, diag.ErrReportedOnPod, podevent.Lines(problems))
	}
	return errors.Join(err, problemsErr)
}

// awaitAddressUsable waits until OVN lets the pod send from its address, so that the network works when the pod starts. If
// the controller reports that another pod has the address, it declines the lease and fails. If no next hop answers, or
// OVN takes longer, it only logs that, and the pod starts.
func (o *ovnWaiter) awaitAddressUsable(ctx context.Context, a *state.Add, netns *podif.Netns) error {
	if a.IsVM() {
		return o.declineOnConflict(ctx, a, a.GuestAddressInUse) // the address is for the guest to use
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
	hop, hw, conflict, err := o.reachNextHop(polling, a, link, way)
	timedOut := polling.Err() != nil
	done()
	if err == nil && hop.Is6() {
		return nil // the kernel has the router's MAC address from its advertisement
	}
	if err == nil {
		return netns.SetNeighbor(a.IfName, hop, hw)
	}
	if ctx.Err() != nil {
		return err
	}
	if conflict.Reason != "" {
		return o.declineLease(ctx, a, conflict)
	}
	if errors.Is(err, dhcp.ErrSilent) {
		inUse := o.leases.IsAddressInUse(ctx, a)
		if err := o.declineOnConflict(ctx, a, inUse); err != nil {
			return err
		}
	}
	problems, problemsErr := o.pods.Problems(ctx, a)
	if problem, ok := findAddressConflict(problems, way.Addr.Addr()); ok {
		// A pod that holds the address but is being removed counts as a conflict only after the timeout. Without a next
		// hop, reachNextHop returns before the timeout.
		holder := o.checkAddressHolder(ctx, problem, way.Addr.Addr())
		if holder == holderKeeps || holder == holderLeaving && timedOut {
			return o.declineLease(ctx, a, problem)
		}
	}
	o.log.Warn("can't confirm that OVN lets the pod use its address; continuing", "pod", a.Namespace+"/"+a.Pod, "address", way.Addr, "problems", podevent.Lines(problems), "err", errors.Join(err, problemsErr))
	return nil
}

// beginPolling waits for an ADD's turn at polling by ARP, and returns the context for the polls. Its timeout starts only
// now, so that the time in the queue doesn't shorten the wait for OVN or the watch for a conflict.
func (o *ovnWaiter) beginPolling(ctx context.Context, on state.Segment) (polling context.Context, done func()) {
	endTurn := o.polls.Wait(ctx, on)
	if o.isNodeBusy() {
		ctx = framebudget.Busy(ctx)
	}
	polling, cancel := context.WithTimeout(ctx, o.timeout)
	return polling, func() {
		cancel()
		endTurn()
	}
}

// reachNextHop calls dhcp.Reach. It returns early if the controller reports that another pod has the address, and conflict is
// then that problem.
func (o *ovnWaiter) reachNextHop(ctx context.Context, a *state.Add, link *dhcp.Link, way dhcp.Lease) (hop netip.Addr, hw net.HardwareAddr, conflict podevent.Problem, err error) {
	ctx, cancel := context.WithCancel(ctx)
	found := make(chan podevent.Problem, 1)
	go func() {
		defer cancel()
		problem, _ := o.awaitAddressConflict(ctx, a, math.MaxInt, func() bool { return o.leases.IsAddressInUse(ctx, a) })
		found <- problem
	}()
	hop, hw, err = dhcp.Reach(ctx, link, way)
	cancel()
	return hop, hw, <-found, err
}

// declineOnConflict is for an ADD that can't test whether OVN lets its address pass. If another host has answered for
// the address, it waits a few seconds for the controller to report a conflict, and declines the lease if it does.
func (o *ovnWaiter) declineOnConflict(ctx context.Context, a *state.Add, inUse bool) error {
	if !inUse {
		return nil
	}
	problem, found := o.awaitAddressConflict(ctx, a, conflictChecks, func() bool { return true })
	if !found {
		return ctx.Err()
	}
	return o.declineLease(ctx, a, problem)
}

// maxFirstARPDelay is about as long as Open vSwitch takes to revalidate the flows of a busy node.
const maxFirstARPDelay = 25 * time.Millisecond

// firstARPDelay returns how long to wait before the first ARP request, so that OVN has allowed the leased address on
// the port. install is how long OVN took to install the port. A request that comes too early makes the wait longer:
// Open vSwitch caches the decision to drop it, and keeps dropping until it has revalidated its flows. Allowing the
// address passes through the same OVN components as installing the port, but rarely takes a quarter of the time:
// the API server has answered already, no interface is created, and ovs-vswitchd opens no port.
func firstARPDelay(install time.Duration) time.Duration { return min(install/4, maxFirstARPDelay) }

// findAddressConflict returns the reported problem that says that another pod has addr. The reason alone isn't enough: the
// problem may be about another attachment of the pod, or about the address that its previous sandbox had.
func findAddressConflict(problems []podevent.Problem, addr netip.Addr) (podevent.Problem, bool) {
	for _, problem := range problems {
		if problem.Reason == podevent.AddressInUse && problem.IsAboutAddress(addr) {
			return problem, true
		}
	}
	return podevent.Problem{}, false
}
