// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"context"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// The collector is the zone that holds a certain Lease. This is no leader election, in which each node would poll the
// Lease for ever. The holder never renews it, and another zone takes it only when a condition of its own is overdue.
// A collector that has been replaced may not know that yet, and then has outdated verdicts. So it checks the Lease before
// each write.

// collectInTurn collects whenever this zone holds the collector's Lease, until ctx ends.
func (r *relay) collectInTurn(ctx context.Context) {
	isOverdue := false
	for {
		isOurs, err := r.claimTurn(ctx, isOverdue)
		if err != nil && ctx.Err() == nil && !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			r.writer.log.Warn("can't find out which zone collects the conditions", "err", err)
		}
		if !isOurs {
			isOverdue = awaitSignal(ctx, r.overdue)
			if !isOverdue {
				return
			}
			continue
		}
		r.writer.log.Info("collecting the conditions of all zones")
		newCollector(r).run(ctx)
		isOverdue = false
		select {
		case <-r.overdue: // this concerned our own turn
		default:
		}
		if backoff.Sleep(ctx, shortPause) != nil {
			return
		}
	}
}

// hasTurn asks the API server whether this zone holds the collector's Lease.
func (r *relay) hasTurn(ctx context.Context) (bool, error) {
	lease, err := r.leases().Get(ctx, r.collectorLeaseName(), metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	return holderOf(lease) == r.writer.author.zone, nil
}

// claimTurn reports whether this zone holds the collector's Lease. It takes the Lease if there is none. If a condition
// is overdue, it also takes it from a holder that has had enough time.
func (r *relay) claimTurn(ctx context.Context, isOverdue bool) (isOurs bool, err error) {
	return claimLease(ctx, r.leases(), r.newLease(r.collectorLeaseName()), isOverdue, r.times.patience)
}

// claimLease is claimTurn for any Lease. A holder has had enough time after patience.
func claimLease(ctx context.Context, leases typedcoordinationv1.LeaseInterface, want *coordinationv1.Lease, isOverdue bool, patience time.Duration) (isOurs bool, err error) {
	lease, err := leases.Get(ctx, want.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		_, err = leases.Create(ctx, want, metav1.CreateOptions{})
		return err == nil, err
	case err != nil:
		return false, err
	case holderOf(lease) == holderOf(want):
		return true, nil
	case !isOverdue || ageOf(lease) < patience:
		return false, nil
	}
	want.ResourceVersion = lease.ResourceVersion
	_, err = leases.Update(ctx, want, metav1.UpdateOptions{})
	return err == nil, err
}
