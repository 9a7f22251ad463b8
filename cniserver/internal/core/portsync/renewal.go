// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"context"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// When a DHCP server returns, all of its clients renew within a minute. No traffic needs the new times, so a large cluster writes
// them together with the end of each entry's problem, which waits for its turn.

// isRenewalAfterOutage reports whether the cluster is large, an entry has a problem with its lease, and only the lease's times are new.
func (s *Syncer) isRenewalAfterOutage(ctx context.Context, a state.Attachment, annotation string) bool {
	old, _, _ := podnet.EntryIn(annotation, a.NADKey) // An unreadable entry has no expiry.
	isLeaseFault := func(p entryproblem.Problem) bool {
		return leaserules.IsAboutDHCPClient(p) && !p.Advisory && p.DHCP.Address == old.Leased().Addr()
	}
	if a.AwaitsMigration() || !slices.ContainsFunc(entryproblem.Node.Read(annotation)[a.NADKey].Problems, isLeaseFault) {
		return false
	}
	_, renewed, err := s.withSyncedEntry(a, annotation, NewLease)
	if err != nil || old.DHCP.Expires.IsZero() || !renewed.DHCP.Expires.After(old.DHCP.Expires) {
		return false
	}
	timeless := func(e podnet.Entry) string {
		text, _ := s.Pods.Annotation().WithEntry(annotation, a.NADKey, withTimesOf(old.DHCP, e)) // It has just succeeded.
		return text
	}
	return timeless(renewed) == timeless(old) && s.Pods.IsClusterLarge(ctx)
}

// withTimesOf replaces the fields of an entry that an ordinary renewal changes.
func withTimesOf(d podnet.DHCPStatus, e podnet.Entry) podnet.Entry {
	e.DHCP.Expires = d.Expires
	e.DHCP.Renews = d.Renews
	e.DHCP.LeaseTime = d.LeaseTime
	e.DHCP.Renewal.Margin = d.Renewal.Margin
	e.DHCP.Renewal.Surplus = d.Renewal.Surplus
	e.DHCP.Renewal.ByNode = d.Renewal.ByNode
	return e
}

// HasPostponedRenewal reports whether an attachment needs WriteProblems even if its problems are the same.
func (s *Syncer) HasPostponedRenewal(key string) bool {
	_, has := s.postponed.Load(key)
	return has
}

// ForgetRenewal forgets the postponed renewal of an attachment that is gone.
func (s *Syncer) ForgetRenewal(key string) { s.postponed.Delete(key) }

// WriteProblems sets an entry's problems and reachability. It also writes a renewal that this daemon or an earlier one has postponed.
func (s *Syncer) WriteProblems(ctx context.Context, a state.Attachment, update podapi.ProblemUpdate, report sitereport.Report) error {
	_, isPostponed := s.postponed.LoadAndDelete(a.Key())
	err := s.Pods.UpdateProblems(ctx, a, update, report, func(old string) (string, error) {
		if !isPostponed && !s.isRenewalAfterOutage(ctx, a, old) {
			return old, nil
		}
		annotation, _, err := s.withSyncedEntry(a, old, NewLease)
		return annotation, err
	})
	if err != nil && isPostponed {
		s.postponed.Store(a.Key(), true)
	}
	return err
}
