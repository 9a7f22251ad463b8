// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A DHCP server that has lost its database leases addresses that other pods still have. If the controller rejects its
// address, an ADD declines the lease, is rolled back, and starts again.

const (
	// answerTime is how long an ADD waits for a rejection if another host has answered for its address, and it can't test
	// whether OVN lets the address pass. That host may not be a pod, and then the controller reports nothing.
	answerTime = 4 * time.Second
)

// declineLease declines the ADD's lease if the ADD can use another address. It returns the error that ends this attempt.
func (o *ovnWaiter) declineLease(ctx context.Context, a *state.Add, rejection *podapi.Rejection) error {
	conflict := &conflicts.Error{Addr: rejection.Address, Problem: rejection.Text, Reserved: rejection.Reserved, Started: a.Started}
	if a.LeasesIPv4() {
		conflict.Server = a.Lease.Server
	}
	inUse := cnierr.WithReason(podevent.AddressInUse, conflict)
	if !o.leases.MayDecline(a) {
		return inUse
	}
	if err := o.leases.Decline(ctx, a); err != nil {
		return errors.Join(inUse, err)
	}
	conflict.Declined = true
	o.noteDecline(a.Attachment, a.Lease, conflict)
	return inUse
}

func (o *ovnWaiter) noteDecline(a state.Attachment, lease dhcp.Lease, conflict *conflicts.Error) {
	o.log.Warn("the DHCP server has leased an address that a node or another pod has; declining it",
		"pod", a.Namespace+"/"+a.Pod, "address", conflict.Addr, "server", conflict.Server)
	o.declines.Add(a, lease, conflict)
}

// declineOnConflict is for an ADD that hasn't seen OVN let its address pass. It gives the controller time, as long as
// patience, to reject the address, and returns nil only if no rejection stands then. It waits until the deadline for a
// holder that is about to release the address.
func (o *ovnWaiter) declineOnConflict(ctx context.Context, a *state.Add, addr netip.Addr, patience time.Duration, deadline time.Time) error {
	wanted := podevent.Fact{Address: addr}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if rejection := o.awaitRejection(waiting, a, wanted, func(context.Context) bool { return true }); rejection != nil {
		return o.declineLease(ctx, a, rejection)
	}
	for {
		rejection, err := o.pods.RejectionOf(ctx, a, wanted)
		if err != nil {
			// Remedy: Check that the node can reach the API server.
			return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("can't read whether the controller lets the pod use address %s: %w", addr, err))
		}
		if rejection == nil {
			return nil
		}
		holder := o.checkHolder(ctx, rejection.Fact, serverOf(a.Attachment, a.Lease))
		if holder == holderGone && rejection.MayBeOver {
			return nil
		}
		if holder.isSpoiltByDecline() && time.Now().After(deadline) {
			return &conflicts.Error{Addr: rejection.Address, Server: a.Lease.Server, Problem: rejection.Text}
		}
		if holder == holderKeeps || time.Now().After(deadline) {
			return o.declineLease(ctx, a, rejection)
		}
		if err := backoff.Sleep(ctx, handoverTime); err != nil {
			return err
		}
	}
}

// A VM's ADD doesn't wait for the controller, and no probe would find a holder that is paused. So the node declines the lease
// when the entry has a rejection, and gets the next one, usually before the guest has booted. It does the same for a running
// guest or pod to which a server gives another address.
//
// If the holder has the guest's client identifier, as the original of a clone does, a DECLINE could end the lease of both. The node
// then declines only if the server turns out to tell them apart.

const (
	// replacementWait is how long the node waits for the next lease. A server may ping the address for three seconds.
	replacementWait = 5 * time.Second
	// nextRejectionTime is about how long the controller takes to reject that lease too.
	nextRejectionTime = 200 * time.Millisecond
	// renewalPause is the time between two unanswered questions to the server about a rejected lease.
	renewalPause = time.Minute
)

// hasRejectedLease is also true while the record has a wait, whose rejection may have ended while the daemon was down.
func (s *Attacher) hasRejectedLease(pod *corev1.Pod, a state.Attachment) bool {
	isInUse := func(p entryproblem.Problem) bool {
		return p.Reason == podevent.AddressInUse || p.Fact.Address.Is4() || p.Fact.ClientID != "" && a.GuestAsksServer()
	}
	return !a.HandoverSince.IsZero() || leases.MayDeclineAfterAdd(a) && slices.ContainsFunc(s.pods.ProblemsIn(pod, a.NADKey), isInUse)
}

// checkRejectedLease declines a lease after the ADD if the controller has rejected its address, and the holder keeps that.
func (s *Attacher) checkRejectedLease(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	ctx, cancel := context.WithCancel(a.WithFrameBudget(ctx))
	defer cancel()
	unlock, err := s.attachments.Lock(ctx, a.Key(), func(error) { cancel() })
	if err != nil {
		return reconcile.Done, err
	}
	defer unlock()
	a, _ = s.attachments.Get(a.Key())
	if !a.IsLive() || a.IsVM() && a.Watched == nil || s.attachments.IsReplaced(a) {
		return reconcile.Done, nil
	}
	if a.AwaitsMigration() { // The pod may have no further update once the guest has arrived.
		return reconcile.Done, reconcile.ErrNotYet
	}
	lease, ok, isUnanswered := s.guests.DeclinableLease(ctx, a)
	if !ok && !isUnanswered || !s.ovn.declines.Allows(a, lease) {
		s.setHandoverSince(a, time.Time{})
		return reconcile.Done, nil
	}
	rejection, err := s.pods.RejectionInEntry(ctx, a, lease)
	if err != nil {
		return reconcile.Done, err
	}
	if rejection == nil {
		s.setHandoverSince(a, time.Time{})
		return reconcile.Done, nil
	}
	if isUnanswered {
		return renewalPause, nil
	}
	holder := s.ovn.checkHolder(ctx, rejection.Fact, serverOf(a, lease))
	if holder.isSpoiltByDecline() {
		return reconcile.Done, reconcile.ErrNotYet
	}
	if since := cmp.Or(a.HandoverSince, time.Now()); holder == holderLeaving && time.Since(since) < conflicts.DecisionTime {
		s.setHandoverSince(a, since)
		return reconcile.Done, reconcile.ErrNotYet
	}
	if rejection.MayShareLease || s.mayShareUnseenLease(ctx, a, rejection.Fact) {
		switch s.guests.AskIfLeasedByMAC(ctx, a, lease) {
		case probe.Unknown:
			return renewalPause, nil
		case probe.No:
			s.setHandoverSince(a, time.Time{})
			return reconcile.Done, nil
		}
	}
	s.setHandoverSince(a, time.Time{})
	conflict := &conflicts.Error{Addr: rejection.Address, Server: lease.Server, Problem: rejection.Text, Reserved: rejection.Reserved}
	return s.replaceLease(ctx, a, lease, conflict)
}

// mayShareUnseenLease reports whether a guest's client identifier may have got it the lease of another guest, whose entry has no
// identifier. That guest's node may have missed its exchange, so the controller can't know that it is the original of a clone.
func (s *Attacher) mayShareUnseenLease(ctx context.Context, a state.Attachment, rejected podevent.Fact) bool {
	if a.Watched == nil || a.Watched.ByClientID != rejected.Address || rejected.Holder == (podevent.Holder{}) {
		return false
	}
	pod, err := s.pods.GetPod(ctx, rejected.Holder.Namespace, rejected.Holder.Pod)
	if err != nil {
		return true
	}
	e, _, _ := s.pods.Annotation().Entry(pod, rejected.Holder.Attachment) // An unreadable entry has no lease.
	hasLease := e.Leased().Addr() == rejected.Address && e.DHCP.Server.IsValid() && !duetime.IsDue(time.Now(), e.DHCP.Expires)
	return hasLease && podnet.VMName(pod) != "" && e.DHCP.ClientID == ""
}

func (s *Attacher) setHandoverSince(a state.Attachment, since time.Time) {
	if a.HandoverSince.Equal(since) {
		return
	}
	a.HandoverSince = since
	_, _ = s.attachments.Keep(a.Key(), a) // If the disk fails, SyncLater reports that and tries again.
}

func (s *Attacher) replaceLease(ctx context.Context, a state.Attachment, taken dhcp.Lease, conflict *conflicts.Error) (next time.Duration, err error) {
	isBound, err := s.guests.Decline(ctx, a, taken)
	if err != nil {
		return reconcile.Done, err
	}
	s.ovn.noteDecline(a, taken, conflict)
	if !a.IsVM() { // The keeper asks for another lease.
		s.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressChanged,
			fmt.Sprintf("network %s: the node has declined %s, and asks for another address: %v", a.Network, conflict.Addr, conflict))
		return reconcile.Done, nil
	}
	if isBound {
		s.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressChanged,
			fmt.Sprintf("network %s: the node has declined %s, so the guest has to ask for another address at its next renewal: %v", a.Network, conflict.Addr, conflict))
		return reconcile.Done, nil
	}
	asking, cancel := context.WithTimeout(ctx, replacementWait)
	defer cancel()
	lease, err := s.leases.Replace(asking, a, taken)
	if err != nil { // The guest's own client or the keeper goes on asking.
		s.log.Warn("can't get a VM another lease in place of the declined one", "pod", a.Namespace+"/"+a.Pod, "err", err)
		return reconcile.Done, nil
	}
	s.guests.OnLeaseReplaced(a.Key(), lease)
	if lease.Addr != taken.Addr {
		s.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressChanged,
			fmt.Sprintf("network %s: the node has declined %s, and leased %s for the VM: %v", a.Network, conflict.Addr, lease.Addr.Addr(), conflict))
	}
	return nextRejectionTime, nil
}
