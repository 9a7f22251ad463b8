// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
)

// These are the names of the checks in this package.
const (
	checkNetworkStatus reconcile.Name = "update network-status"
	checkOlderPort     reconcile.Name = "upgrade port"
)

const (
	// statusDelay is how long a stale network-status waits for its update. Addresses that arrive together then cost one
	// write, and so does each second of a dispute with another writer.
	statusDelay = time.Second
	// longestStatusRetry is the longest pause after a failed update. An admission policy may reject every one.
	longestStatusRetry = 5 * time.Minute
)

// checks returns what the node does for an attachment after its ADD, and when each check becomes due. Unless a check
// says otherwise, it holds the attachment's lock, and is repeated state.RetryInterval after a failure.
func (s *Server) checks() []reconcile.Check {
	return slices.Concat(
		s.syncer.Checks(), s.attacher.Checks(), s.announcer.Checks(), s.ipv6.Checks(),
		[]reconcile.Check{s.problems.Check(), s.leaseWatch.Check()}, s.ownChecks(), s.hooks.Checks,
	)
}

// ownChecks returns the checks in this package.
func (s *Server) ownChecks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkNetworkStatus, Run: reconcile.Once(s.updateNetworkStatus),
			DueOnUpdate: s.needsNetworkStatusUpdate, UpdateDelay: statusDelay,
			Unlocked:   true, // a slow API server must delay no DEL
			FirstRetry: statusDelay, LongestRetry: longestStatusRetry,
			Failure: "can't update the addresses in a pod's network-status; will retry (the admission policy ovn-dhcp-ipam-daemons must allow that annotation)",
		},
		{
			Name: checkOlderPort, Run: s.upgradePort,
			DueOnSurvey: s.needsPortUpgrade,
			Failure:     "can't protect an OVS port from being deleted by OVN-Kubernetes; will retry",
		},
	}
}
