// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leasewatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
)

const (
	checkServer reconcile.Name = "test DHCP server"
	testTimeout                = 25 * time.Second
)

// Check returns the work that tests the servers of an attachment's clients.
func (i *Inspector) Check() reconcile.Check {
	return reconcile.Check{
		Name: checkServer, Run: reconcile.Once(i.testServers), Unlocked: true, Timeout: testTimeout, Failure: "can't test a DHCP server; will retry",
	}
}

// dueTest is a test that the check of the attachment with the key tester is to make.
type dueTest struct {
	tester    string
	requested time.Time
	run       func(context.Context)
}

// addServerStatus adds what the node knows about a client's server to its facts, and has the server tested if that is due. It
// returns false if the client has to wait for the result.
func (i *Inspector) addServerStatus(now time.Time, a state.Attachment, c *leaserules.DHCPClient, recorded []entryproblem.Problem) bool {
	servers := i.cfg.Leases.Servers
	s := dhcpservers.Server{Segment: a.Segment(), Addr: c.History.Server}
	status := servers.StatusOf(s)
	c.History.MayBeRecovering = status.MayBeRecovering
	since := doubtedSince(now, *c, status)
	if status.HasAnsweredSince(since) {
		c.History.ServerTest = status.Verdict
		// A new test for loss would withdraw the finding until the client's next request.
		c.IsIgnored = c.IsIgnored || c.RebindsInVain() && c.WasIgnored(recorded)
		seemsIgnored := !c.IsIgnored && c.RebindsInVain() && status.HasAnsweredAround(c.Rebindings.Last)
		return !seemsIgnored || i.addLossResult(now, a, c, s)
	}
	if !now.Before(status.NextTest) {
		i.requestTest(s, dueTest{a.Key(), now, func(ctx context.Context) { i.cfg.Leases.TestServer(ctx, a, s, now) }})
	}
	if !status.IsSilent() {
		return status.Tested.After(since) // The node could not send that test.
	}
	if c.Standing == standing.Lapsed && c.Station == "" && a.NeedsLeaseKeeper() && servers.TakeTurn(s, a.MAC) == dhcpservers.AskForAll {
		i.cfg.Keeper.Retry(a.Key()) // Its own attempts are minutes apart.
	}
	if c.History.ServerTest != entryproblem.ServerFellSilent { // An earlier daemon may have known the server better.
		c.History.ServerTest = status.Verdict
	}
	c.IsIgnored = false
	return now.Sub(status.NextTest) < dhcpservers.LongestTestGap // An older result belongs to an earlier incident.
}

// addLossResult tells a server that ignores a client from one that drops requests at random. Its result is that of addServerStatus.
func (i *Inspector) addLossResult(now time.Time, a state.Attachment, c *leaserules.DHCPClient, s dhcpservers.Server) bool {
	servers := i.cfg.Leases.Servers
	status := servers.StatusOf(s)
	// An overload may have begun just after the test, or ended just before it. So requests must be unanswered both before and after it.
	began := duetime.Latest(c.Renewals.Since, c.Rebindings.Since, now.Add(-dhcpservers.LongestTestGap))
	hasPassed := status.LossResult == probe.Yes && status.LossTested.After(began)
	c.IsIgnored = hasPassed && status.LossTested.Before(c.Rebindings.Last)
	if hasPassed || status.LossTested.After(c.Rebindings.Last) {
		return true
	}
	if !now.Before(status.NextTest) {
		i.requestTest(s, dueTest{a.Key(), now, func(ctx context.Context) { servers.TestForLoss(ctx, s, i.cfg.Leases.Stranger(a, s)) }})
	}
	return false
}

// doubtedSince returns the time after which a server must have answered, for a client's unanswered requests not to be its fault.
func doubtedSince(now time.Time, c leaserules.DHCPClient, status dhcpservers.Status) time.Time {
	doubts := []time.Time{now.Add(-dhcpservers.LongestTestGap), c.Requests.Since}
	if !c.IsIgnored && !status.MayBeRecovering {
		doubts = append(doubts, c.Rebindings.Last)
	}
	if !c.WasRebound { // Otherwise its unicasts never get through.
		doubts = append(doubts, c.Renewals.Since)
	}
	return slices.MaxFunc(doubts, time.Time.Compare)
}

func (i *Inspector) requestTest(s dhcpservers.Server, test dueTest) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.waiting[test.tester] = true
	maps.DeleteFunc(i.due, func(_ dhcpservers.Server, old dueTest) bool { return test.requested.Sub(old.requested) > testTimeout })
	if _, isDue := i.due[s]; !isDue {
		i.due[s] = test
		i.cfg.Reconciler.Schedule(checkServer, test.tester, 0)
	}
}

func (i *Inspector) testServers(ctx context.Context, a state.Attachment) error {
	for s, test := range i.dueTests() {
		if test.tester == a.Key() {
			test.run(ctx)
			i.finishTest(s)
		}
	}
	return nil
}

func (i *Inspector) dueTests() map[dhcpservers.Server]dueTest {
	i.mu.Lock()
	defer i.mu.Unlock()
	return maps.Clone(i.due)
}

func (i *Inspector) finishTest(s dhcpservers.Server) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.due, s)
	for key := range i.waiting {
		i.cfg.Changed(key)
	}
	clear(i.waiting)
}
