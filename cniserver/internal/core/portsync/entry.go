// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// syncEntry makes the node's fields of an attachment's entry match its state, and returns the entry. It reads that state again
// after each conflict with another writer.
func (s *Syncer) syncEntry(ctx context.Context, a state.Attachment, news News) (podnet.Entry, error) {
	var written podnet.Entry
	err := s.Pods.Annotate(ctx, a, func(old string) (annotation string, err error) {
		applied := news
		if news == NewLease && s.isRenewalAfterOutage(ctx, a, old) {
			s.postponed.Store(a.Key(), true)
			applied = SameLease
		}
		annotation, written, err = s.withSyncedEntry(a, old, applied)
		return annotation, err
	})
	if isGone(err) {
		return podnet.Entry{}, nil
	}
	if err != nil {
		return podnet.Entry{}, err
	}
	return written, nil
}

// isGone reports whether a write has failed because the attachment has no entry any more.
func isGone(err error) bool { return errors.Is(err, state.ErrSuperseded) || apierrors.IsNotFound(err) }

// withSyncedEntry returns an annotation whose entry matches the attachment's present state, and that entry.
func (s *Syncer) withSyncedEntry(a state.Attachment, old string, news News) (string, podnet.Entry, error) {
	p, ok := s.Ports.Live(a.Key())
	if !ok {
		return old, podnet.Entry{}, nil
	}
	e, exists, err := podnet.EntryIn(old, a.NADKey)
	exists = exists && err == nil
	if !exists && p.IsLeaseUnknown() {
		return old, podnet.Entry{}, nil // the Sync that follows the lease's resumption restores the entry
	}
	if !exists || replacesLease(p, e, news) {
		e = s.withNodesLease(p, e)
	}
	e = withRecordedFields(p, e)
	if !controllerCopiesAddresses(p) {
		e.Stations = s.Pods.StationsOf(p.Attachment)
	}
	annotation, err := s.Pods.Annotation().WithEntry(old, a.NADKey, e)
	return annotation, e, err
}

// withNodesLease returns the entry that replaces old.
func (s *Syncer) withNodesLease(p state.Port, old podnet.Entry) podnet.Entry {
	var routes []dhcp.Route
	var unreadable error
	if p.HasLease {
		routes, unreadable = podif.RoutesInPod(p.Attachment, p.Lease)
	}
	e := s.Pods.WithWallClock(entryOf(p, routes))
	if unreadable != nil {
		e.Routes = old.Routes // they must not hold up the addresses
	}
	e.Admission = old.Admission
	return e
}

// entryOf returns the entry that follows from the node's knowledge alone. routes are those of the lease that the pod has.
func entryOf(p state.Port, routes []dhcp.Route) podnet.Entry {
	a := p.Attachment
	switch {
	case a.UsesObservedGuestAddress():
		return a.WithIPv6(podapi.GuestEntry(a, a.Watched.State.Published))
	case !p.HasLease:
		return a.WithIPv6(podapi.EntryWithoutLease(a, podnet.StateLost))
	}
	return a.WithIPv6(podapi.LeasedEntry(a, p.Lease, routes))
}

// withRecordedFields returns an entry with the fields that don't depend on the IPv4 lease.
func withRecordedFields(p state.Port, e podnet.Entry) podnet.Entry {
	e.NIC = p.NIC()
	e.Claims = p.Claims
	if controllerCopiesAddresses(p) {
		return e
	}
	return p.WithIPv6(e)
}

// controllerCopiesAddresses reports whether the guest still runs in another pod, from which the controller copies its addresses
// and stations.
func controllerCopiesAddresses(p state.Port) bool {
	return p.AwaitsMigration() && !p.Watched.Unannounced
}

// replacesLease reports whether the node's lease takes the place of that in an entry.
func replacesLease(p state.Port, e podnet.Entry, news News) bool {
	if p.IsLeaseUnknown() {
		return false
	}
	if news == SameLease {
		return contradicts(p, withRecordedFields(p, e))
	}
	return NewlyLearned(p.Attachment, e) == nil
}

// NewlyLearned returns the lease in an entry if the controller has learned its address from a guest, while the node has
// another that is not confirmed. Otherwise it returns nil.
func NewlyLearned(a state.Attachment, e podnet.Entry) *dhcp.Lease {
	lease := podapi.LearnedLease(a, e)
	if lease == nil || !a.MayLearnAddress() || a.Watched != nil && lease.Addr.Addr() == a.Watched.State.Published.Addr.Addr() {
		return nil
	}
	return lease
}

// contradicts reports whether an entry gives a port other addresses or settings than the node knows it to have.
func contradicts(p state.Port, e podnet.Entry) bool {
	if p.AwaitsMigration() {
		return e.MAC.String() != p.MAC // the other fields come from the pod in which the guest runs
	}
	if podapi.LearnedLease(p.Attachment, e) != nil && p.MayLearnAddress() {
		return false // the controller has learned this address from the guest
	}
	return !podapi.SameEntry(e, entryOf(p, nil))
}

// ExpectedEntry returns the entry that a live attachment should have, apart from its routes.
func (s *Syncer) ExpectedEntry(a state.Attachment) podnet.Entry { return entryOf(s.Ports.Of(a), nil) }

// CurrentEntry returns the entry in an annotation, corrected by what the node knows and may not have been able to write.
func (s *Syncer) CurrentEntry(a state.Attachment, annotation string) podnet.Entry {
	p := s.Ports.Of(a)
	written, exists, err := podnet.EntryIn(annotation, a.NADKey)
	if p.IsLeaseUnknown() || exists && err == nil && !contradicts(p, written) {
		return written
	}
	e := withRecordedFields(p, entryOf(p, nil))
	e.Adoption = written.Adoption
	e.Admission = written.Admission
	e.Stations = written.Stations
	return e
}

// IsEntryWrong reports whether a pod's annotation contradicts what is known of an attachment, and no Sync is about to change that.
func (s *Syncer) IsEntryWrong(a state.Attachment, annotation string) bool {
	isPending := a.UsesObservedGuestAddress() && a.Watched.Unpublished || a.IPv6 != nil && a.IPv6.Unpublished
	networks, err := podnet.ParseNetworks(annotation)
	return !isPending && err == nil && s.isContradicted(a, networks)
}

func (s *Syncer) isContradicted(a state.Attachment, networks podnet.Networks) bool {
	if a.State != state.Live || s.Ports.Records.IsReplaced(a) {
		return false
	}
	p := s.Ports.Of(a)
	e, ok, err := networks.Entry(a.NADKey)
	return !p.IsLeaseUnknown() && (!ok || err != nil || contradicts(p, e))
}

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
