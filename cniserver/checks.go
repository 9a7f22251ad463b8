// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// These are the names of the checks in this package.
const (
	checkNetworkStatus reconcile.Name = "update network-status"
	checkBinding       reconcile.Name = "check binding"
	checkOlderPort     reconcile.Name = "upgrade port"
	checkRemoval       reconcile.Name = "finish removal"
	checkLostLease     reconcile.Name = "resume lease"
	checkMigratedLease reconcile.Name = "take over lease"
	checkRejectedLease reconcile.Name = "decline rejected lease"
	checkProblems      reconcile.Name = "report problems"
	checkGuestPod      reconcile.Name = "reread guest's pod"
	checkGuestPort     reconcile.Name = "restart guest's port"
)

const (
	// statusDelay is how long a stale network-status waits for its update. Addresses that arrive together then cost one
	// write, and so does each second of a dispute with another writer.
	statusDelay = time.Second
	// longestStatusRetry is the longest pause after a failed update. An admission policy may reject every one.
	longestStatusRetry = 5 * time.Minute
	// bindingTimeout is how long KubeVirt may take to connect an interface of a running pod to the guest.
	bindingTimeout = 30 * time.Second
	// firstUndoRetry is the time until the first attempt to undo what a CNI call has left. Most outages are short.
	firstUndoRetry = time.Second
	// guestRestartDelay is the time between a panic in the work on a guest's port and that port's restart.
	guestRestartDelay = 5 * time.Second
	// retriesAtOnce is how many attachments are removed, or have their leases resumed, at the same time.
	retriesAtOnce = 16
)

// checks returns what the node does for an attachment after its ADD, and when each check becomes due. Unless a check
// says otherwise, it holds the attachment's lock, and is repeated state.RetryInterval after a failure.
func (s *Server) checks() []reconcile.Check {
	checks := []reconcile.Check{
		{
			Name: checkNetworkStatus, Run: reconcile.Once(s.updateNetworkStatus),
			DueOnUpdate: s.needsNetworkStatusUpdate, UpdateDelay: statusDelay,
			Unlocked:   true, // a slow API server must delay no DEL
			FirstRetry: statusDelay, LongestRetry: longestStatusRetry,
			Failure: "can't update the addresses in a pod's network-status; will retry (the admission policy ovn-dhcp-ipam-daemons must allow that annotation)",
		},
		{
			Name: checkBinding, Run: s.warnIfGuestUnconnected,
			DueOnUpdate: s.expectsBinding, UpdateDelay: bindingTimeout,
			Failure: "can't check a guest's binding; will retry",
		},
		{
			Name: checkOlderPort, Run: s.upgradePort,
			DueOnSurvey: s.needsPortUpgrade,
			Failure:     "can't protect an OVS port from being deleted by OVN-Kubernetes; will retry",
		},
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
			Name: checkRejectedLease, Run: s.checkGuestLease,
			DueOnUpdate: s.hasRejectedGuestLease, UpdateDelay: handoverTime,
			Unlocked:   true, // It takes the lock in a way that a DEL can interrupt.
			FirstRetry: handoverTime,
			Failure:    "can't decline a VM's lease of an address that a node or another pod has; will retry", LogOnce: true,
		},
		{
			Name: checkProblems, Run: s.monitor.check,
			DueOnSurvey: state.Attachment.IsLive,
			DueOnUpdate: s.monitor.hasProblems, UpdateDelay: monitorInterval,
			Unlocked: true, WithoutRecord: true,
			FirstRetry: monitorInterval,
			Failure:    "can't write the problems of an attachment into the pod's annotation; will retry",
		},
		s.leaseWatch.Check(),
		s.site.Check(),
		s.site.SurveyCheck(),
		{
			Name: checkGuestPort, Run: reconcile.Once(s.restartGuestPort), // due after a panic
			Failure: "can't watch a guest's port again; will retry",
			LogOnce: true,
		},
		{
			Name: checkGuestPod, Run: reconcile.Once(s.guests.RereadPod), // due when a lost record has been restored, or the port restarted
			Unlocked: true,
			Failure:  "can't read the pod of a guest whose updates were missed; will retry",
		},
	}
	return slices.Concat(checks, s.announcer.Checks(), s.syncer.Checks(), s.drops.Checks(), s.auditor.Checks(), s.ipv6.Checks())
}
