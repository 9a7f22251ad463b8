// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// A VM's ADD doesn't wait for the controller, and no probe would find a holder that is paused. So the node declines the lease
// when the entry has a rejection, and gets the next one, usually before the guest has booted.

const (
	// replacementWait is how long the node waits for the next lease. A server may ping the address for three seconds.
	replacementWait = 5 * time.Second
	// nextRejectionTime is about how long the controller takes to reject that lease too.
	nextRejectionTime = 200 * time.Millisecond
)

func (s *Server) hasRejectedGuestLease(pod *corev1.Pod, a state.Attachment) bool {
	isInUse := func(p entryproblem.Problem) bool { return p.Reason == podevent.AddressInUse || p.Fact.Address.Is4() }
	return leases.MayDeclineAfterAdd(a) && slices.ContainsFunc(s.pods.ProblemsIn(pod, a.NADKey), isInUse)
}

// checkGuestLease declines a VM's lease if the controller has rejected its address, and the holder keeps that.
func (s *Server) checkGuestLease(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	ctx, cancel := context.WithCancel(a.WithFrameBudget(ctx))
	defer cancel()
	unlock, err := s.attachments.Lock(ctx, a.Key(), func(error) { cancel() })
	if err != nil {
		return reconcile.Done, err
	}
	defer unlock()
	a, _ = s.attachments.Get(a.Key())
	if !a.IsLive() || a.Watched == nil || a.AwaitsMigration() || s.attachments.IsReplaced(a) {
		return reconcile.Done, nil
	}
	lease, ok := s.guests.DeclinableLease(a)
	if !ok || !s.ovn.declines.allows(a, lease) {
		return reconcile.Done, nil
	}
	rejection, err := s.pods.RejectionInEntry(ctx, a, lease.Addr.Addr())
	if rejection == nil {
		return reconcile.Done, err
	}
	if s.ovn.checkHolder(ctx, rejection.Fact, lease.Server) != holderKeeps {
		return reconcile.Done, reconcile.ErrNotYet
	}
	conflict := &conflictError{addr: rejection.Address, server: lease.Server, problem: rejection.Text, reserved: rejection.Reserved}
	return s.replaceGuestLease(ctx, a, lease, conflict)
}

func (s *Server) replaceGuestLease(ctx context.Context, a state.Attachment, taken dhcp.Lease, conflict *conflictError) (next time.Duration, err error) {
	isBound, err := s.guests.Decline(ctx, a, taken)
	if err != nil {
		return reconcile.Done, err
	}
	s.ovn.noteDecline(a, taken, conflict)
	if isBound {
		s.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressChanged,
			fmt.Sprintf("network %s: the node has declined %s, so the guest has to ask for another address at its next renewal: %v", a.Network, conflict.addr, conflict))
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
			fmt.Sprintf("network %s: the node has declined %s, and leased %s for the VM: %v", a.Network, conflict.addr, lease.Addr.Addr(), conflict))
	}
	return nextRejectionTime, nil
}
