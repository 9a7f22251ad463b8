// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Check holds the answers to the questions of decideLease about one lease.
type Check struct {
	leaseFacts
	lease  dhcp.Lease
	server dhcpservers.Server
	// plan and recorded are the client's plan and the server's refusal when the check began.
	plan     renewalPlan
	recorded podnet.Refusal
	// mac is that of the guest or station.
	mac net.HardwareAddr
	// others are further addresses of the guest, whose replies show that it runs.
	others []netip.Addr
	// hasAsked says that the client has tried to renew or replace the lease.
	hasAsked bool
	// isFirst says that this is the first check of the lease's term, or the first after a DISCOVER, a NAK or a RELEASE in a term
	// without unanswered checks.
	isFirst bool
	// knowsOffer says that a recent check has found what the server offers in place of the address.
	knowsOffer bool
	// replies holds the latest reply of each server to the check's requests.
	replies map[netip.Addr]dhcpreply.Reply
	// renew asks the server, and err is its latest result.
	renew func(context.Context, leases.GuestRequest) error
	err   error
}

// Asker sends the questions of a check that need the attachment's port or pod.
type Asker interface {
	IsGuestGone(state.Attachment) bool
	MayHaveMigrated(context.Context, state.Attachment, dhcp.Lease) bool
	RenewLease(context.Context, state.Attachment, leases.GuestRequest) (dhcp.Lease, error)
	FindOtherHost(context.Context, state.Attachment, net.HardwareAddr, netip.Addr) probe.Presence
	AskServerAsStranger(ctx context.Context, a state.Attachment, server netip.Addr, repetitions int) probe.Answer
}

// WaitingClient is a guest or station that uses a lease which is due for renewal, and which nothing has called into question.
type WaitingClient struct {
	state.Attachment
	MAC   net.HardwareAddr
	Lease dhcp.Lease
}

// Checker runs checks.
type Checker struct {
	Asker
	AskGuest func(context.Context, probe.GuestQuestion) (probe.Answers, error)
	// Waiting returns the clients whose renewals a server has not answered, by their MAC addresses.
	Waiting     func(dhcpservers.Server) map[string]WaitingClient
	Attachments *state.Store
	Servers     *dhcpservers.Table
	Now         func() time.Time
	Log         *slog.Logger
}

// Run asks the questions of a check, and returns its result for Client.Finish.
func (k Checker) Run(ctx context.Context, a state.Attachment, c *Check) watcher.Sighting {
	var renewed dhcp.Lease
	c.renew = func(ctx context.Context, request leases.GuestRequest) (err error) {
		ctx = framebudget.Urgent(ctx)
		if !c.isFirst {
			ctx = framebudget.Repeated(ctx)
		}
		renewed, err = k.RenewLease(ctx, a, request)
		return err
	}
	step, ended := k.checkLease(a.WithFrameBudget(ctx), a, c)
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	if c.isFirst && c.err != nil {
		k.Log.Warn("can't renew a guest's lease", "pod", a.Namespace+"/"+a.Pod, "address", c.lease.Addr.Addr(), "err", c.err)
	}
	switch step {
	case takeLease:
		return watcher.Renewed{Lease: renewed}
	case keepAddress:
		return watcher.Kept{}
	case endUse:
		return ended
	}
	return nil
}

// checkLease asks until decideLease has a result. The second value is set with endUse.
func (k Checker) checkLease(ctx context.Context, a state.Attachment, c *Check) (leaseStep, watcher.RenewalEnded) {
	if k.IsGuestGone(a) {
		c.guest = guestGone
	}
	c.server = dhcpservers.Server{Segment: a.Segment(), Addr: c.lease.Server}
	c.isLearned = isLearned(c.lease)
	for {
		switch step, why := decideLease(c.leaseFacts); step {
		case askGuest:
			c.guest = k.askGuestForLease(ctx, a, c)
			if !c.isInUse() && k.repliesOnSibling(ctx, a, c) {
				c.guest = guestReplies
			}
			c.turn = k.takeTurn(c)
		case askOtherHosts:
			found := k.FindOtherHost(ctx, a, c.mac, c.lease.Addr.Addr())
			c.otherHost = &found
		case askServer:
			c.requests = append(c.requests, k.askServer(ctx, a, c))
		case testServer:
			c.tests = append(c.tests, k.testServer(ctx, a, c))
		case checkPod:
			c.isGone = new(k.IsGuestGone(a))
		case checkMigration:
			c.mayHaveMigrated = new(k.MayHaveMigrated(ctx, a, c.lease))
		case takeLease:
			k.Servers.NoteTakeover(c.server) // It is still silent only if another server has answered.
			return step, watcher.RenewalEnded{}
		default:
			return step, watcher.RenewalEnded{Why: why, Cause: c.describe(why)}
		}
	}
}

// takeTurn returns whether a check may send requests. The first one always may, because a failover partner such as Kea takes over
// only when it has counted enough unanswered clients.
func (k Checker) takeTurn(c *Check) dhcpservers.Turn {
	if !c.needsTurn() {
		return dhcpservers.AskFreely
	}
	turn := k.Servers.TakeTurn(c.server, c.mac.String())
	if turn == dhcpservers.Wait && c.isFirst {
		return dhcpservers.AskForAll
	}
	return turn
}

// askServer sends a check's request. If that is the unanswered one of a turn, it also sends one for some of the waiting clients.
// Any reply to those ends the turns, and each client's own check then follows at once, so their results don't matter here.
func (k Checker) askServer(ctx context.Context, a state.Attachment, c *Check) serverAnswer {
	answer := c.request(ctx, a)
	if answer != unanswered || c.turn != dhcpservers.AskForAll {
		return answer
	}
	waiting := k.Waiting(c.server)
	var requests panics.Group
	for _, name := range k.Servers.ChooseWaiting(c.server, c.mac.String(), slices.Collect(maps.Keys(waiting))) {
		requests.Go(func() {
			if w := waiting[name]; !k.IsGuestGone(w.Attachment) {
				request := leases.GuestRequest{MAC: w.MAC, Lease: w.Lease, Regain: dhcp.RegainByRequestOnly}
				_, _ = k.RenewLease(framebudget.Once(w.WithFrameBudget(ctx)), w.Attachment, request)
			}
		})
	}
	requests.Wait()
	return answer
}

func (k Checker) testServer(ctx context.Context, a state.Attachment, c *Check) probe.Answer {
	if c.turn == dhcpservers.Wait || k.Servers.StatusOf(c.server).MayBeRecovering {
		return probe.No
	}
	var asStranger dhcpservers.Stranger = func(ctx context.Context, repetitions int) probe.Answer {
		return k.AskServerAsStranger(ctx, a, c.server.Addr, repetitions)
	}
	if c.awaitsOnlyGrant() {
		return k.Servers.Test(ctx, c.server, k.Now().Add(-dhcpservers.LongestTestGap), asStranger.Question(0))
	}
	return k.Servers.TestForLoss(ctx, c.server, asStranger)
}

func (k Checker) askGuestForLease(ctx context.Context, a state.Attachment, c *Check) guestAnswer {
	if !c.needsReply && len(c.others) == 0 {
		return guestSilent // No answer would make a difference.
	}
	addr := c.lease.Addr.Addr()
	answers, err := k.AskGuest(ctx, probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, KnownAddrs: c.others, Policy: neigh.GuestStations})
	if err != nil {
		k.Log.Debug("can't ask a guest for its leased address", "key", a.Key(), "err", err)
		return guestUnasked
	}
	switch answers[addr] {
	case probe.Yes:
		return guestReplies
	case probe.No:
		return guestLacksIt
	}
	return guestSilent
}

// repliesOnSibling reports whether the guest uses the address through another NIC on the same NAD, as a bond does.
func (k Checker) repliesOnSibling(ctx context.Context, a state.Attachment, c *Check) bool {
	return slices.ContainsFunc(k.Attachments.Siblings(a), func(nic state.Attachment) bool { return k.askGuestForLease(ctx, nic, c) == guestReplies })
}

func (c *Check) request(ctx context.Context, a state.Attachment) serverAnswer {
	if c.turn == dhcpservers.Wait {
		return unanswered
	}
	request := leases.GuestRequest{MAC: c.mac, Lease: c.lease, Regain: dhcp.RegainInUse, Decisive: len(c.tests) > 0}
	if !request.Decisive && (c.turn == dhcpservers.AskForAll || c.awaitsOnlyGrant()) {
		ctx = framebudget.Once(ctx)
	}
	switch {
	case c.awaitsOnlyGrant() && c.knowsOffer:
		request.OnRefusal = dhcpreply.GiveUp
	case c.isCovered():
		request.OnRefusal = dhcpreply.AskForOffer
	}
	c.replies = map[netip.Addr]dhcpreply.Reply{}
	c.err = c.renew(dhcpreply.Observe(ctx, c.noteReply), request)
	return decideAnswer(exchange{err: c.err, server: c.lease.Server, replies: c.replies, isAnsweredByOVN: a.OVNAnswersGuest()})
}

func (c *Check) noteReply(r dhcpreply.Reply) {
	if earlier := c.replies[r.Server].Addr; earlier != c.lease.Addr.Addr() {
		r.Addr = cmp.Or(r.Addr, earlier) // A NAK doesn't withdraw the offer of another address.
	}
	c.replies[r.Server] = r
}

// refusal returns the refusal by the lease's server, or else that by another one, or the zero value. If that server offers nothing,
// another one's offer counts, since dnsmasq has an identifier for each subnet.
func (c *Check) refusal() (found podnet.Refusal) {
	for _, server := range slices.SortedFunc(maps.Keys(c.replies), netip.Addr.Compare) {
		offered := c.replies[server].Addr
		switch {
		case offered == c.lease.Addr.Addr():
		case server == c.lease.Server, !found.Server.IsValid():
			found = podnet.Refusal{Server: server, Offered: cmp.Or(offered, found.Offered)}
		default:
			found.Offered = cmp.Or(found.Offered, offered)
		}
	}
	return found
}

// describe returns the cause of an ending for an Event.
func (c *Check) describe(why watcher.Ending) string {
	switch why {
	case watcher.EndedByGuest:
		if c.guest == guestGone {
			return "the guest has stopped using the address in this pod: it has shut down, or its NIC was unplugged"
		}
		if c.hasAsked && c.isExpired && !c.standing.IsVoid() {
			return "the guest has stopped using the address, after no DHCP server had renewed it"
		}
		return "the guest has stopped using the address"
	case watcher.EndedByConflict:
		return fmt.Sprintf("another host has the address (MAC address %s)", c.otherHost.Host)
	case watcher.EndedBySilence:
		return fmt.Sprintf("DHCP server %s answers others, but not the node's requests for this client", c.lease.Server)
	case watcher.EndedByRefusal:
		if errors.Is(c.err, dhcp.ErrRefused) {
			return c.err.Error()
		}
		return dhcp.ErrRefused.Error()
	}
	return ""
}
