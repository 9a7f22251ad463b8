// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// No probe finds a holder that is paused, and a VM's ADD doesn't wait for the controller then. So the node declines the lease
// when the entry has a rejection, and gets the next one, usually before the guest has booted. It does the same for a running
// guest or pod to which a server gives another address.

const (
	// replacementWait is how long the node waits for the next lease. A server may ping the address for three seconds.
	replacementWait = 5 * time.Second
	// nextRejectionTime is about how long the controller takes to reject that lease too.
	nextRejectionTime = 200 * time.Millisecond
)

// hasRejectedLease is also true while the record has a wait, whose rejection may have ended while the daemon was down.
func (s *Attacher) hasRejectedLease(pod *corev1.Pod) func(state.Attachment) bool {
	reports := entryproblem.Controller.Read(s.pods.Annotation().Value(pod))
	return func(a state.Attachment) bool {
		isInUse := func(p entryproblem.Problem) bool {
			return p.Reason == podevent.AddressInUse || p.Fact.Address.Is4() || p.Fact.ClientID != "" && a.GuestAsksServer()
		}
		return !a.HandoverSince.IsZero() || leases.MayDeclineAfterAdd(a) && slices.ContainsFunc(podapi.WithoutAdvice(reports[a.NADKey]), isInUse)
	}
}

// checkRejectedLease declines a lease after the ADD if the controller has rejected its address, and the holder keeps that.
func (s *Attacher) checkRejectedLease(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	ctx, cancel := context.WithCancel(a.WithFrameBudget(ctx))
	defer cancel()
	unlock, err := s.attachments.Lock(ctx, a.Key(), func(error) { cancel() })
	if err != nil { // An ADD may hold the lock for longer than a check may take.
		return reconcile.Done, reconcile.ErrNotYet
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
	q := s.newInquiry(newaddress.Running, a, lease)
	q.facts.MayDecline = (ok || isUnanswered) && s.declines.Allows(a, lease)
	q.facts.IsRenewalUnanswered = isUnanswered
	q.facts.IsChosenByClientID = a.Watched != nil && a.Watched.ByClientID == lease.Addr.Addr()
	q.facts.LeavingSince = a.HandoverSince
	d := q.decide(ctx)
	switch {
	case d.Outcome == newaddress.Fail:
		return reconcile.Done, q.refusal(ctx, d)
	case d.Reason == newaddress.ServerSilent:
		return time.Until(d.Until), nil
	case d.Reason == newaddress.HolderLeaving:
		s.setHandoverSince(a, cmp.Or(a.HandoverSince, time.Now()))
	case d.Outcome != newaddress.Wait:
		s.setHandoverSince(a, time.Time{})
	}
	switch d.Outcome {
	case newaddress.Wait:
		return reconcile.Done, reconcile.ErrNotYet
	case newaddress.Decline:
		return s.replaceLease(ctx, a, lease, q.conflict())
	}
	return reconcile.Done, nil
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
	s.noteDecline(ctx, a, taken, conflict)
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
