// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// These are the names of the checks in this package.
const (
	checkEntry         reconcile.Name = "restore entry"
	checkNetworkStatus reconcile.Name = "update network-status"
	checkBinding       reconcile.Name = "check binding"
	checkOlderPort     reconcile.Name = "upgrade port"
	checkRemoval       reconcile.Name = "finish removal"
	checkLostLease     reconcile.Name = "resume lease"
	checkMigratedLease reconcile.Name = "take over lease"
	checkRecordCopy    reconcile.Name = "copy record"
	checkSharing       reconcile.Name = "follow shared addresses"
	checkGuard         reconcile.Name = "repair guard"
	checkDrops         reconcile.Name = "watch drops"
	checkGuestPod      reconcile.Name = "reread guest's pod"
	checkGuestPort     reconcile.Name = "restart guest's port"
)

const (
	// restoreInterval is the minimum time between two checks of an attachment's entry in the pod's annotation, so that
	// the daemon doesn't fight with a user or controller that keeps changing it.
	restoreInterval = time.Second
	// statusDelay is how long a stale network-status waits for its update. Addresses that arrive together then cost one
	// write, and so does each second of a dispute with another writer.
	statusDelay = time.Second
	// longestStatusRetry is the longest pause after a failed update. An admission policy may reject every one.
	longestStatusRetry = 5 * time.Minute
	// bindingTimeout is how long KubeVirt may take to connect an interface of a running pod to the guest.
	bindingTimeout = 30 * time.Second
	// firstUndoRetry is the time until the first attempt to undo what a CNI call has left. Most outages are short.
	firstUndoRetry = time.Second
	// longestGuardRetry is the longest pause after the kernel has rejected an attachment's rules, which it may always do.
	longestGuardRetry = 5 * time.Minute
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
			Name: checkEntry, Run: reconcile.Once(s.restorer.restoreEntry),
			DueOnUpdate: s.restorer.needsRestoring, UpdateDelay: restoreInterval,
			Failure: "can't restore a pod's annotation; will retry",
		},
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
			Name: checkRecordCopy, Run: reconcile.Once(s.vswitch.UpdateRecord),
			DueOnWrite: state.Attachment.IsLiveVM, // a quiet guest never repeats what the node has seen, whereas a pod can be read again
			Unlocked:   true,                      // a slow database must delay no migration
			Failure:    "can't update the copy of an attachment's record in Open vSwitch; will retry",
		},
		{
			Name: checkSharing, Run: reconcile.Once(s.guard.FollowSharedAddresses),
			DueOnWrite: s.attachments.SharesAddresses, WithSiblings: true,
			// A pod's new lease changes its annotation, but not its record.
			DueOnUpdate: func(_ *corev1.Pod, a state.Attachment) bool { return s.attachments.SharesAddresses(a) },
			Failure:     "can't update the nftables rules for the addresses of a pod's other interfaces or stations; will retry",
			LogOnce:     true,
		},
		{
			Name: checkGuard, Run: reconcile.Once(s.repairGuard), // due when rules could not be written
			LongestRetry: longestGuardRetry,
			Failure:      "can't write a pod's nftables rules; will retry",
			LogOnce:      true,
		},
		{
			Name: checkDrops, Run: reconcile.Once(s.drops.Follow),
			DueOnWrite: func(a state.Attachment) bool { return a.State == state.Live }, WithSiblings: true,
			Unlocked: true,
			Failure:  "can't watch which frames of a pod are dropped; will retry",
		},
		s.announcer.Check(),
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
	return append(checks, s.ipv6.Checks()...)
}
