// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest with its own DHCP client can use the lease of its ADD only when OVN has learned of it. A guest takes longer to boot than
// that, so the ADD doesn't wait. The node reads the flows afterwards, and leaves an address that they keep dropping to confirmAddress.

// guestCheckDelay is the time between an ADD and the first read. On a healthy node, that read is the only one.
const guestCheckDelay = 5 * time.Second

// needsGuestCheck reports whether an ADD has got a lease for the DHCP client of a guest that is going to boot here.
func needsGuestCheck(a *state.Add) bool {
	return a.GuestAsksServer() && a.Lease.Addr.IsValid() && !a.IsMigrationTarget() && !a.Guest.Absent
}

// checkGuestAddress reports a guest's leased address if OVN drops it for as long as another ADD would wait.
func (s *Attacher) checkGuestAddress(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if s.ovn.isNodeBusy() { // Reading the flows would delay the ADDs.
		return guestCheckDelay, nil
	}
	isCurrent := func(latest state.Attachment) bool {
		return latest.IsLive() && latest.Sequence == a.Sequence && !s.attachments.IsReplaced(latest)
	}
	addr := s.ovn.addressStillDropped(ctx, s.ovn.timeout, func() (state.Attachment, netip.Addr) {
		latest, _ := s.attachments.Get(a.Key())
		if !isCurrent(latest) {
			return latest, netip.Addr{}
		}
		return latest, s.syncer.ExpectedEntry(latest).Leased().Addr()
	})
	if !addr.IsValid() {
		return reconcile.Done, nil
	}
	pod, err := s.pods.PodOf(ctx, a)
	if err != nil || pod == nil || !shouldOVNAllow(s.pods.Annotation().Value(pod), a.NADKey, addr) {
		return reconcile.Done, err
	}
	var unconfirmed state.Unconfirmed
	err = s.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, latest state.Attachment) error {
		if !isCurrent(latest) {
			return nil
		}
		unconfirmed = state.Unconfirmed{Addr: addr, Since: time.Now(), IsDropped: true}
		latest.Unconfirmed = unconfirmed
		_, _ = s.attachments.Keep(a.Key(), latest) // If the disk fails, SyncLater reports that and tries again.
		return nil
	})
	if unconfirmed.IsDropped {
		s.onConfirmation(a.Key())
		s.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.AddressUnconfirmed, fmt.Sprintf("network %s: the pod has started, although %s", a.Network, unconfirmed))
	}
	return reconcile.Done, err
}

// addressStillDropped returns an attachment's address if the flows still drop it after timeout, and otherwise the zero Addr.
// current returns the record and the address, which is the zero Addr if none is left.
// Flows that can't be read have findings of their own.
func (o *ovnWaiter) addressStillDropped(ctx context.Context, timeout time.Duration, current func() (state.Attachment, netip.Addr)) netip.Addr {
	deadline := time.Now().Add(timeout)
	for {
		a, addr := current()
		if !addr.IsValid() {
			return netip.Addr{}
		}
		flows, err := o.readFlows.withTimeout(ctx, a, addr)
		isOverdue := !time.Now().Before(deadline)
		if isOverdue && flows.Allowed == outcome.Failed {
			return addr
		}
		if isOverdue || err == nil && flows.Allowed != outcome.Failed || backoff.Sleep(ctx, newaddress.LongestFlowPause) != nil {
			return netip.Addr{}
		}
	}
}

// shouldOVNAllow reports whether OVN ought to let a guest use an address by now. That is so if the pod's annotation has a valid lease
// of the address, and no problem from the controller.
func shouldOVNAllow(annotation, nadKey string, addr netip.Addr) bool {
	e, _, err := podnet.EntryIn(annotation, nadKey)
	if err != nil || e.Leased().Addr() != addr || len(entryproblem.Controller.Read(annotation)[nadKey].Problems) > 0 {
		return false
	}
	lease := standing.OfEntry(time.Now(), e)
	return lease == standing.Unconfirmed || lease == standing.InForce
}
