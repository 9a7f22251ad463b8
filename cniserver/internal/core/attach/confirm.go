// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// An answer from the next hop shows that an address works. Silence shows nothing, so the node then reads the flows of port
// security. An ADD fails if they still drop the address. If they allow it, but a gateway has not answered, the pod starts with an
// Event, and has a problem in its entry until the address is seen to work.

const (
	// The pause between two reads of the flows doubles from firstFlowPause to longestFlowPause during the ADD.
	firstFlowPause, longestFlowPause = 20 * time.Millisecond, 2 * time.Second
	// After the ADD, it doubles from firstConfirmPause to longestConfirmPause.
	firstConfirmPause, longestConfirmPause = time.Second, 30 * time.Second
	// flowTimeout bounds one read.
	flowTimeout = 5 * time.Second
	// lastStepsTime is how much of an ADD's time a busy node keeps for the steps after the wait.
	lastStepsTime = 3 * time.Second
)

// flowReader is vswitch.Switch.FlowsOfAddress.
type flowReader func(context.Context, state.Attachment, netip.Addr) (vswitch.AddressFlows, error)

// withTimeout never lets one slow read use up the time of an ADD.
func (read flowReader) withTimeout(ctx context.Context, a state.Attachment, addr netip.Addr) (vswitch.AddressFlows, error) {
	timeout := flowTimeout
	if left, ok := framebudget.TimeLeft(ctx); ok {
		timeout = min(timeout, left/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return read(ctx, a, addr)
}

// addressWait is the wait of one ADD for OVN to allow its address.
type addressWait struct {
	addr     netip.Addr
	deadline time.Time
	// wasBusy says that the node was busy when the wait began.
	wasBusy bool
}

func (o *ovnWaiter) newAddressWait(addr netip.Addr, deadline time.Time) addressWait {
	return addressWait{addr: addr, deadline: deadline, wasBusy: o.isNodeBusy()}
}

// noteProgress records that OVN has installed a port or allowed an address on this node.
func (o *ovnWaiter) noteProgress() { o.lastProgress.Store(new(time.Now())) }

// isProgressing reports whether OVN has done that for any ADD in the second half of a whole wait.
func (o *ovnWaiter) isProgressing() bool {
	last := o.lastProgress.Load()
	return last != nil && time.Since(*last) < o.timeout/2
}

// isLastChance reports whether another pause would leave an ADD too little time for its last steps.
func isLastChance(ctx context.Context) bool {
	left, ok := framebudget.TimeLeft(ctx)
	return ok && left < longestFlowPause+lastStepsTime
}

// awaitFlows waits until nothing on the node shows that OVN drops an address, and returns what the flows say then.
//
// On a busy node, a failed ADD would only add to OVN's work. So the deadline doesn't fail the ADD there. The result is then Failed
// as soon as OVN is seen to work on other ADDs, and an error only if it does nothing for as long as ctx lasts. The same holds for
// an ADD that has queued so long that its own time ends before the deadline.
func (o *ovnWaiter) awaitFlows(ctx context.Context, a state.Attachment, w addressWait) (outcome.Result, error) {
	for try := 0; ; try++ {
		flows, err := o.readFlows.withTimeout(ctx, a, w.addr)
		isBusy := w.wasBusy || o.isNodeBusy()
		hasFault := err != nil || len(dependency.From(ctx).States().PortFaults()) > 0
		isOverdue := !time.Now().Before(w.deadline)
		switch {
		case ctx.Err() != nil:
			return outcome.Failed, notAllowedError(w.addr, nil, ctx.Err())
		case flows.Allowed == outcome.Passed:
			o.noteProgress()
			return outcome.Passed, nil
		case flows.Allowed == outcome.Untested && (isBusy || !hasFault):
			return outcome.Untested, nil
		case isOverdue && !isBusy:
			return outcome.Failed, notAllowedError(w.addr, err, context.DeadlineExceeded)
		case isBusy && (isOverdue || isLastChance(ctx)) && o.isProgressing():
			return outcome.Failed, nil
		}
		if ended := backoff.Sleep(ctx, backoff.Delay(firstFlowPause, longestFlowPause, try)); ended != nil {
			return outcome.Failed, notAllowedError(w.addr, err, ended)
		}
	}
}

// notAllowedError is the error of a wait that has ended. unread says why the flows could not be read, or is nil.
func notAllowedError(addr netip.Addr, unread, ended error) error {
	if unread != nil {
		// Remedy: Check ovs-vswitchd and ovn-controller on the pod's node.
		return fmt.Errorf("can't see that OVN lets the pod use address %s: %v: %w", addr, unread, ended)
	}
	// Remedy: Run `kubectl ovn-dhcp trace` for the pod, to see whether the controller or a part of OVN has failed.
	return cnierr.WithReason(podevent.PortOutOfDate, fmt.Errorf("OVN does not let the pod use address %s yet: %w", addr, ended))
}

// awaitAllowed is awaitFlows that also ends when the controller rejects the address.
func (o *ovnWaiter) awaitAllowed(ctx context.Context, a *state.Add, w addressWait) (allowed outcome.Result, err error) {
	never := func(context.Context) bool { return false }
	rejection, err := o.unlessRejected(ctx, a, podevent.Fact{Address: w.addr}, never, func(ctx context.Context) (err error) {
		allowed, err = o.awaitFlows(ctx, a.Attachment, w)
		return err
	})
	if err != nil && rejection != nil {
		return outcome.Failed, o.declineLease(ctx, a, rejection)
	}
	return allowed, o.explain(ctx, a, err)
}

// awaitAllowedForGuest is awaitFlows for a VM. It leaves an address with which the controller has a problem to checkRejectedLease.
func (o *ovnWaiter) awaitAllowedForGuest(ctx context.Context, a *state.Add, w addressWait) (outcome.Result, error) {
	entry := o.rejections.of(a)
	waiting, cancel := context.WithCancel(ctx)
	var watching panics.Group
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for !entry.hasProblems.Load() && waiting.Err() == nil {
			select {
			case <-entry.reported:
			case <-waiting.Done():
			}
		}
	})
	allowed, err := o.awaitFlows(waiting, a.Attachment, w)
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return outcome.Untested, nil
	}
	return allowed, o.explain(ctx, a, err)
}

// startUnconfirmed records why an ADD succeeds without having seen its address work, if there is a reason for doubt. silent
// is the value for state.Unconfirmed.NextHop.
func (o *ovnWaiter) startUnconfirmed(ctx context.Context, a *state.Add, addr, silent netip.Addr, allowed outcome.Result) {
	if allowed != outcome.Failed && !silent.IsValid() {
		return
	}
	a.Unconfirmed = state.Unconfirmed{Addr: addr, Since: time.Now(), NextHop: silent, IsDropped: allowed == outcome.Failed}
	o.event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.AddressUnconfirmed,
		fmt.Sprintf("network %s: the pod starts, although %s", a.Network, a.Unconfirmed))
}

// confirmAddress looks again at an address that its ADD has not seen work. It sends no frame.
func (s *Attacher) confirmAddress(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !hasUnconfirmedAddress(a) {
		return reconcile.Done, nil
	}
	var now state.Unconfirmed
	hasAddr := func(p netip.Prefix) bool { return p.Addr() == a.Unconfirmed.Addr }
	if port := s.syncer.Ports.Of(a); port.IsLeaseUnknown() || slices.ContainsFunc(s.syncer.ExpectedEntry(a).AllAddrs(), hasAddr) {
		flows, err := s.ovn.readFlows.withTimeout(ctx, a, a.Unconfirmed.Addr)
		if err != nil {
			return reconcile.Done, err
		}
		now = stillUnconfirmed(a.Unconfirmed, flows, s.hooks.HasAnsweredSince(a, a.Unconfirmed.Since))
	}
	if now == a.Unconfirmed {
		return reconcile.Done, reconcile.ErrNotYet
	}
	defer s.onConfirmation(a.Key())
	return reconcile.Done, s.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, latest state.Attachment) error {
		if !hasUnconfirmedAddress(latest) || latest.Sequence != a.Sequence {
			return nil
		}
		latest.Unconfirmed = now
		_, _ = s.attachments.Keep(a.Key(), latest) // If the disk fails, SyncLater reports that and tries again.
		return nil
	})
}

func hasUnconfirmedAddress(a state.Attachment) bool {
	return a.IsLive() && a.Unconfirmed.Addr.IsValid()
}

// stillUnconfirmed returns the doubt that remains about an address, or the zero value. hasHopAnswered says that the next hop
// has answered the node's probes since the ADD.
func stillUnconfirmed(u state.Unconfirmed, flows vswitch.AddressFlows, hasHopAnswered bool) state.Unconfirmed {
	u.IsDropped = flows.Allowed == outcome.Failed
	if !u.IsDropped && (!u.NextHop.IsValid() || flows.HasReceived || hasHopAnswered) {
		return state.Unconfirmed{}
	}
	return u
}
