// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package leasewatch collects the facts about an attachment's DHCP clients, from which package assess concludes the problems of its
// entry. The facts come from the Keepers, from the watched ports of guests, and from the records of package dhcpservers.
package leasewatch

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
)

// LongestRenewalWait is the setting for the Keepers of an Inspector. A problem about unanswered renewals lasts until the next one
// succeeds, so this bounds how long its alert outlives the repair. It is DHCPv6's REN_MAX_RT (RFC 8415, 7.6).
const LongestRenewalWait = 10 * time.Minute

// Config is what an Inspector needs.
type Config struct {
	// Keeper holds the DHCPv4 leases, and Keeper6, unless it is nil, those of DHCPv6.
	Keeper, Keeper6 *dhcp.Keeper
	// Guests is guest.Tracker.DHCPClients.
	Guests func(state.Attachment) []leaserules.DHCPClient
	Leases *leases.Manager
	// Reconciler must have the Inspector's Check.
	Reconciler *reconcile.Reconciler
	// Changed is called for an attachment that has been waiting for a test. It must not block.
	Changed func(key string)
}

// Inspector finds the problems with the leases of a node's attachments.
type Inspector struct {
	cfg     Config
	started time.Time

	mu  sync.Mutex
	due map[dhcpservers.Server]dueTest
	// waiting holds the keys of the attachments that have requested a test.
	waiting map[string]bool
}

// New returns an Inspector that has tested no server yet.
func New(cfg Config) *Inspector {
	return &Inspector{cfg: cfg, started: cfg.Keeper.Now(), due: map[dhcpservers.Server]dueTest{}, waiting: map[string]bool{}}
}

// Problems returns the problems with an attachment's leases, without waiting. recorded is its earlier result, as the entry has it.
func (i *Inspector) Problems(a state.Attachment, recorded []entryproblem.Problem) []entryproblem.Problem {
	if a.AwaitsMigration() || i.awaitsKeeper(a) {
		return recorded // The guest brings its problems along when it arrives.
	}
	keeper := i.cfg.Keeper
	now := keeper.Now()
	earlier := withTimes(recorded, keeper.FromWallClock)
	clients := i.clientsOf(a)
	for n := range clients {
		c := &clients[n]
		*c = c.Resumed(cmp.Or(c.Arrived, i.started), earlier)
		if c.NeedsServerTest(now) && !i.addServerStatus(now, a, c) {
			return recorded
		}
	}
	stored := func(t time.Time) time.Time { return keeper.WallClock(t).UTC().Truncate(time.Second) }
	problems := withTimes(leaserules.LeaseProblems(now, a.NADKey, clients), stored)
	for n, p := range problems {
		if same := slices.IndexFunc(recorded, func(old entryproblem.Problem) bool { return isSame(old, p) }); same >= 0 {
			problems[n] = recorded[same]
		}
	}
	return problems
}

// isSame reports whether two problems are about the same term of a lease, and differ at most in their times.
func isSame(a, b entryproblem.Problem) bool {
	isSameTerm := a.DHCP.Granted.Sub(b.DHCP.Granted).Abs() <= time.Second
	timeless := withTimes([]entryproblem.Problem{a, b}, func(time.Time) time.Time { return time.Time{} })
	return isSameTerm && timeless[0] == timeless[1]
}

// withTimes returns a copy of some problems with all times converted.
func withTimes(problems []entryproblem.Problem, convert func(time.Time) time.Time) []entryproblem.Problem {
	problems = slices.Clone(problems)
	for n := range problems {
		h := &problems[n].DHCP
		h.Since = convert(h.Since)
		h.Granted = convert(h.Granted)
		h.Expires = convert(h.Expires)
	}
	return problems
}
