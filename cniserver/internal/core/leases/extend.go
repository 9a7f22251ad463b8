// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// publishInterval is the minimum renewal time (T1) at which every renewal is written to the annotation.
	publishInterval = 10 * time.Minute
	// publishTimeout keeps an API server that doesn't answer from holding up the renewal of leases.
	publishTimeout = 2 * time.Second
)

// applyRenewal handles a renewal that has changed only the times of a pod's lease.
func (u *Updater) applyRenewal(ctx context.Context, a state.Attachment, old, now dhcp.Lease) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	restored, err := podif.RestoreAddress(a, now, u.attachments.SnapshotSaver(ctx, a.Key()))
	if restored {
		u.pods.Event(ctx, a, corev1.EventTypeNormal, podevent.DHCPAddressRestored,
			fmt.Sprintf("address %s on network %s was missing from interface %s, and has been restored", now.Addr, a.Network, a.IfName))
	}
	if !shouldWriteRenewalToAnnotation(old, now) {
		return err
	}
	_, unsynced := u.syncer.Sync(ctx, a.Key(), portsync.NewLease)
	return errors.Join(err, unsynced)
}

// shouldWriteRenewalToAnnotation reports whether a renewal is worth an API write. The renewal of a short lease is published only if the
// server has changed the lease time, on which readers of the annotation rely. Some servers vary it a little at each
// renewal.
func shouldWriteRenewalToAnnotation(old, now dhcp.Lease) bool {
	if old.Expires.IsZero() || now.Expires.IsZero() {
		return !old.Expires.Equal(now.Expires)
	}
	if now.Renew.Sub(now.Acquired) >= publishInterval {
		return true
	}
	before := old.Expires.Sub(old.Acquired)
	after := now.Expires.Sub(now.Acquired)
	return (after - before).Abs() > before/4
}
