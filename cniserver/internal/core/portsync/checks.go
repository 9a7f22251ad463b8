// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the names of the Syncer's checks.
const (
	checkFilters   reconcile.Name = "sync filters"
	checkRulesKept reconcile.Name = "look for lost rules"
	checkPort      reconcile.Name = "sync port"
	checkTrunk     reconcile.Name = "sync trunk"
	checkUplink    reconcile.Name = "follow uplink"
	// CheckEntry restores an entry that another client of the API has changed or removed.
	CheckEntry reconcile.Name = "sync entry"
)

const (
	// restoreInterval is the minimum time between two repairs of an entry, so that the daemon doesn't fight with a user or
	// controller that keeps changing it.
	restoreInterval = time.Second
	// portsAtOnce lets the ports of a full node wait for restoreDelay together.
	portsAtOnce = 256
	// longestFilterRetry is the longest pause after the kernel has rejected an attachment's rules, which it may always do.
	longestFilterRetry = 5 * time.Minute
)

// Checks returns the steps of Sync as checks.
func (s *Syncer) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkFilters, Run: reconcile.Once(s.repairFilters),
			DueOnWrite: func(a state.Attachment) bool { return a.State != state.Adding }, WithSiblings: true,
			Unlocked:   true,
			FirstRetry: time.Second, LongestRetry: longestFilterRetry,
			Failure: "can't write a pod's nftables rules; will retry",
			LogOnce: true,
		},
		{
			Name: checkRulesKept, Run: reconcile.Once(s.lookForLostRules),
			DueOnSurvey: state.Attachment.IsLive,
			Unlocked:    true,
			Failure:     "can't check a pod's nftables rules; will retry",
			LogOnce:     true,
		},
		{
			Name: checkPort, Run: reconcile.Once(s.repairPort),
			DueOnWrite: state.Attachment.IsLive, DueOnSurvey: state.Attachment.IsLive,
			Unlocked:   true, // a slow database must delay no migration
			AtOnce:     portsAtOnce,
			FirstRetry: time.Second, LongestRetry: state.SurveyInterval,
			Failure: "can't update a pod's port in Open vSwitch; will retry",
			LogOnce: true,
		},
		{
			Name: checkTrunk, Run: reconcile.Once(repairTrunk),
			DueOnSurvey: state.Attachment.IsTagged,
			FirstRetry:  time.Second, LongestRetry: state.SurveyInterval,
			Failure: "can't connect a tagged VLAN to its guest's NIC; will retry",
			LogOnce: true,
		},
		{
			Name: checkUplink, Run: reconcile.Once(s.followUplink),
			DueOnUpdate: s.hasEditedUplink,
			FirstRetry:  time.Second,
			Failure:     "can't follow an edit of a pod's network; will retry",
			LogOnce:     true,
		},
		{
			Name: CheckEntry, Run: reconcile.Once(s.RepairEntry),
			DueOnUpdate: s.needsEntryRepair, UpdateDelay: restoreInterval,
			FirstRetry: restoreInterval,
			Failure:    "can't restore a pod's annotation; will retry",
		},
		s.repeatedWrite(SameLease),
		s.repeatedWrite(NewLease),
	}
}

// checkUnwritten returns the name of the check that repeats a failed write of SyncEventually.
func checkUnwritten(news News) reconcile.Name {
	if news == NewLease {
		return "write new lease"
	}
	return "write resumed lease"
}

func (s *Syncer) repeatedWrite(news News) reconcile.Check {
	write := func(ctx context.Context, a state.Attachment) error {
		_, err := s.syncEntry(ctx, a, news)
		return err
	}
	return reconcile.Check{
		Name: checkUnwritten(news), Run: reconcile.Once(write),
		FirstRetry: restoreInterval,
		Failure:    "can't write a lease into a pod's annotation; will retry",
	}
}

// repairFilters applies an attachment's rules, and records one Event if some are missing.
func (s *Syncer) repairFilters(ctx context.Context, a state.Attachment) error {
	err := s.Filters.Apply(a.Key())
	if failure := s.Filters.TakeFailure(a.Key()); failure != nil {
		message := fmt.Sprintf("network %s: interface %s lacks some of the node's filters: %v", a.Network, a.IfName, failure)
		s.Pods.Event(ctx, a, corev1.EventTypeWarning, podevent.FiltersNotInstalled, message)
	}
	return err
}

// lookForLostRules has lost rules restored at once, even during the pause after the kernel has rejected others.
func (s *Syncer) lookForLostRules(_ context.Context, a state.Attachment) error {
	if s.Filters.NeedsRepair(a) {
		s.Reconciler.Schedule(checkFilters, a.Key(), 0)
	}
	return nil
}

func repairTrunk(_ context.Context, a state.Attachment) error {
	if !a.IsLive() {
		return nil
	}
	return cmp.Or(podif.JoinTrunk(a), podif.StopBridgeLearning(a))
}

// repairPort syncs an attachment's port. The session logs an outage of the database once for all attachments.
func (s *Syncer) repairPort(ctx context.Context, a state.Attachment) error {
	err := s.syncPort(ctx, a)
	if errors.Is(err, vswitch.ErrPortLost) {
		err = s.restorePort(ctx, a)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return reconcile.ErrNotYet
	}
	return err
}

// needsEntryRepair returns the test of whether RepairEntry has work in this version of an attachment's pod. That includes an
// older version's entry, which lacks the fields that identify a VM's NIC.
func (s *Syncer) needsEntryRepair(pod *corev1.Pod) func(state.Attachment) bool {
	networks, unreadable := s.Pods.Annotation().Networks(pod)
	return func(a state.Attachment) bool {
		if unreadable != nil {
			return false // the controller leaves the port as it is, and reports the error
		}
		if s.isContradicted(a, networks) {
			return true
		}
		if !a.IsLiveVM() || s.Ports.Records.IsReplaced(a) {
			return false
		}
		e, ok, err := networks.Entry(a.NADKey)
		return ok && err == nil && e.NIC != a.NIC()
	}
}

// RepairEntry syncs an attachment's entry if that is still necessary, and tells the pod's owner.
func (s *Syncer) RepairEntry(ctx context.Context, a state.Attachment) error {
	pod, err := s.Pods.PodOf(ctx, a)
	if err != nil || pod == nil || !s.needsEntryRepair(pod)(a) {
		return err
	}
	// A lease ends or changes without the attachment's lock. So the entry may only be behind, or may have followed since it was read.
	wasWrong := false
	err = s.Pods.Annotate(ctx, a, func(old string) (string, error) {
		wasWrong = s.IsEntryWrong(a, old) && (s.HasLeaseNews == nil || !s.HasLeaseNews(a.Key()))
		annotation, _, err := s.withSyncedEntry(a, old, SameLease)
		return annotation, err
	})
	if isGone(err) {
		return nil
	}
	if err != nil || !wasWrong {
		return err
	}
	s.Pods.Event(ctx, a, corev1.EventTypeWarning, podevent.PodNetworksRestored, fmt.Sprintf(
		"annotation %s: the value of %q for network %s was changed or removed by another client of the API; it has been restored", s.Pods.Annotation().String(), a.NADKey, a.Network))
	return nil
}
