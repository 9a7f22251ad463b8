// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// These are the names of the Attacher's checks.
const (
	checkRemoval       reconcile.Name = "finish removal"
	checkLostLease     reconcile.Name = "resume lease"
	checkMigratedLease reconcile.Name = "take over lease"
	checkRejectedLease reconcile.Name = "decline rejected lease"
	checkUnconfirmed   reconcile.Name = "confirm address"
	checkGuestAddress  reconcile.Name = "confirm guest's address"
	checkGuestPort     reconcile.Name = "restart guest's port"
	// CheckGuestPod reads the pod of a guest whose port may have missed an update.
	CheckGuestPod reconcile.Name = "reread guest's pod"
)

const (
	// firstUndoRetry is the time until the first attempt to undo what a CNI call has left. Most outages are short.
	firstUndoRetry = time.Second
	// guestRestartDelay is the time between a panic in the work on a guest's port and that port's restart.
	guestRestartDelay = 5 * time.Second
	// retriesAtOnce is how many attachments are removed, or have their leases resumed, at the same time.
	retriesAtOnce = 16
)

// Checks returns the work that finishes or repeats a part of an ADD or a DEL later.
func (s *Attacher) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkRemoval, Run: reconcile.Once(s.retries.finishRemoval),
			DueOnSurvey:   s.retries.needsUndo,
			WithoutRecord: true, // a postponed DEL may find only a port
			AtOnce:        retriesAtOnce, FirstRetry: firstUndoRetry,
			Failure: "can't remove an attachment; will retry",
		},
		{
			Name: checkLostLease, Run: reconcile.Once(s.retries.resumeLease),
			DueOnSurvey: s.retries.needsLeaseResumed,
			AtOnce:      retriesAtOnce, FirstRetry: firstUndoRetry,
			Failure: "can't resume a lease; will retry",
		},
		{
			Name: checkMigratedLease, Run: reconcile.Once(s.retries.takeOverLease), // due when a guest has arrived
			AtOnce: retriesAtOnce, FirstRetry: firstUndoRetry,
			Failure: "can't take over the lease of a guest that has migrated here; will retry",
		},
		{
			Name: checkRejectedLease, Run: s.checkRejectedLease,
			DueOnUpdate: s.hasRejectedLease, UpdateDelay: newaddress.HandoverTime,
			Unlocked:   true, // It takes the lock in a way that a DEL can interrupt.
			FirstRetry: newaddress.HandoverTime,
			Failure:    "can't decline the lease of an address that a node or another pod has; will retry", LogOnce: true,
		},
		{
			Name: checkUnconfirmed, Run: s.confirmAddress,
			DueOnWrite: hasUnconfirmedAddress,
			Unlocked:   true, // Reading the flows must not delay a DEL.
			FirstRetry: firstConfirmPause, LongestRetry: longestConfirmPause,
			Failure: "can't check whether OVN lets a pod use its address; will retry", LogOnce: true,
		},
		{
			Name: checkGuestAddress, Run: s.checkGuestAddress, // due after the ADD
			Unlocked: true,
			AtOnce:   retriesAtOnce, Timeout: s.addTimeout + state.WorkTimeout,
			Failure: "can't check whether OVN lets a guest use its address; will retry", LogOnce: true,
		},
		{
			Name: checkGuestPort, Run: reconcile.Once(s.restartGuestPort), // due after a panic
			Failure: "can't watch a guest's port again; will retry",
			LogOnce: true,
		},
		{
			Name: CheckGuestPod, Run: reconcile.Once(s.guests.RereadPod), // due when a lost record has been restored, or the port restarted
			Unlocked: true,
			Failure:  "can't read the pod of a guest whose updates were missed; will retry",
		},
	}
}

// TakeOverLeaseSoon has the keeper take over the lease of a guest that has migrated to this node.
func (s *Attacher) TakeOverLeaseSoon(key string) { s.reconciler.Start(checkMigratedLease, key) }

// RestartGuestPortSoon has a guest's port restarted after a panic in the work on it.
func (s *Attacher) RestartGuestPortSoon(key string) {
	s.reconciler.Schedule(checkGuestPort, key, guestRestartDelay)
}

// restartGuestPort makes a guest's port go on from its record and its pod, as after a restart of the daemon.
func (s *Attacher) restartGuestPort(_ context.Context, a state.Attachment) error {
	if a.State != state.Live {
		return nil
	}
	defer s.reconciler.Schedule(CheckGuestPod, a.Key(), 0)
	return s.guests.Resume(a)
}
