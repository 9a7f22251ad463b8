// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// leaseCheck asks the questions of decideLease about one lease.
type leaseCheck struct {
	leaseFacts
	lease dhcp.Lease
	// mac is that of the guest or station.
	mac net.HardwareAddr
	// others are further addresses of the guest, whose replies show that it runs.
	others []netip.Addr
	// hasAsked says that the client has tried to renew or replace the lease.
	hasAsked bool
	// isFirst says that this is the first check of the lease's term.
	isFirst bool
	// knowsOffer says that a recent check has found what the server offers in place of the address.
	knowsOffer bool
	// replies holds the latest reply of each server to the check's requests.
	replies map[netip.Addr]dhcpreply.Reply
	// renew asks the server, and err is its latest result.
	renew func(context.Context) error
	err   error
}

// leaseAsker is the part of a jobRunner that checks leases.
type leaseAsker interface {
	isGuestGone(state.Attachment) bool
	renewLease(context.Context, state.Attachment, leases.GuestRequest) (dhcp.Lease, error)
	findOtherHost(context.Context, state.Attachment, net.HardwareAddr, netip.Addr) probe.Presence
	askServerAsStranger(context.Context, state.Attachment, netip.Addr) probe.Answer
}

// checkLease asks until decideLease has a result. The second value is set with endUse.
func (g *guestPorts) checkLease(ctx context.Context, a state.Attachment, c *leaseCheck) (leaseStep, watcher.RenewalEnded) {
	if g.runner.isGuestGone(a) {
		c.guest = guestGone
	}
	server := dhcpservers.Server{Segment: a.Segment(), Addr: c.lease.Server}
	for {
		switch step, why := decideLease(c.leaseFacts); step {
		case askGuest:
			c.guest = g.askGuestForLease(ctx, a, c)
			if !c.isInUse() && g.repliesOnSibling(ctx, a, c) {
				c.guest = guestReplies
			}
			c.turn = g.takeTurn(server, c)
		case askOtherHosts:
			found := g.runner.findOtherHost(ctx, a, c.mac, c.lease.Addr.Addr())
			c.otherHost = &found
		case askServer:
			c.requests = append(c.requests, c.request(ctx, a))
		case testServer:
			c.tests = append(c.tests, g.testServer(ctx, a, server, c))
		case takeLease:
			g.servers.NoteTakeover(server) // It is still silent only if another server has answered.
			return step, watcher.RenewalEnded{}
		default:
			return step, watcher.RenewalEnded{Why: why, Cause: c.describe(why)}
		}
	}
}

// takeTurn returns whether a check may send requests. The first one always may, because a failover partner such as Kea takes over
// only when it has counted enough unanswered clients.
func (g *guestPorts) takeTurn(server dhcpservers.Server, c *leaseCheck) dhcpservers.Turn {
	if !c.isInUse() || c.isEndOfRefusedLease() {
		return dhcpservers.AskFreely
	}
	turn := g.servers.TakeTurn(server, c.mac.String())
	if turn == dhcpservers.Wait && c.isFirst {
		return dhcpservers.AskForAll
	}
	return turn
}

func (g *guestPorts) testServer(ctx context.Context, a state.Attachment, server dhcpservers.Server, c *leaseCheck) probe.Answer {
	if c.turn == dhcpservers.Wait || g.servers.StatusOf(server).MayBeRecovering {
		return probe.No
	}
	since := g.now()
	if c.awaitsOnlyGrant() {
		since = since.Add(-dhcpservers.LongestTestGap)
	}
	return g.servers.Test(ctx, server, since, func(ctx context.Context) probe.Answer { return g.runner.askServerAsStranger(ctx, a, server.Addr) })
}

func (g *guestPorts) askGuestForLease(ctx context.Context, a state.Attachment, c *leaseCheck) guestAnswer {
	if !c.needsReply && len(c.others) == 0 {
		return guestSilent // No answer would make a difference.
	}
	addr := c.lease.Addr.Addr()
	answers, err := g.askGuest(ctx, probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Witnesses: c.others, Policy: neigh.GuestStations})
	if err != nil {
		g.log.Debug("can't ask a guest for its leased address", "key", a.Key(), "err", err)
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
func (g *guestPorts) repliesOnSibling(ctx context.Context, a state.Attachment, c *leaseCheck) bool {
	return slices.ContainsFunc(g.attachments.Siblings(a), func(nic state.Attachment) bool { return g.askGuestForLease(ctx, nic, c) == guestReplies })
}

func (c *leaseCheck) request(ctx context.Context, a state.Attachment) serverAnswer {
	switch {
	case c.turn == dhcpservers.Wait:
		return unanswered
	case len(c.tests) > 0:
		ctx = framebudget.Persistent(ctx) // A skipped retransmission must not count as the server's silence.
	case c.turn == dhcpservers.AskForAll, c.awaitsOnlyGrant():
		ctx = framebudget.Once(ctx)
	}
	switch {
	case c.awaitsOnlyGrant() && c.knowsOffer:
		ctx = dhcpreply.GiveUp.In(ctx)
	case c.isCovered():
		ctx = dhcpreply.AskForOffer.In(ctx)
	}
	c.replies = map[netip.Addr]dhcpreply.Reply{}
	c.err = c.renew(dhcpreply.Observe(ctx, c.noteReply))
	_, hasOwnReplied := c.replies[c.lease.Server]
	isFromOther := !hasOwnReplied && len(c.replies) > 0 && c.lease.Server.IsValid()
	switch {
	case c.err == nil:
		return granted
	case errors.Is(c.err, dhcp.ErrRefused) && isFromOther && !a.OVNAnswersGuest():
		return unanswered // The guest's own client decides whether to turn to that server.
	case errors.Is(c.err, dhcp.ErrRefused):
		return refused
	case errors.Is(c.err, rawlink.ErrNoAnswer):
		return unanswered
	}
	return unfinished
}

func (c *leaseCheck) noteReply(r dhcpreply.Reply) {
	if earlier := c.replies[r.Server].Addr; earlier != c.lease.Addr.Addr() {
		r.Addr = cmp.Or(r.Addr, earlier) // A NAK doesn't withdraw the offer of another address.
	}
	c.replies[r.Server] = r
}

// refusal returns the refusal by the lease's server, or else that by another one, or the zero value. If that server offers nothing,
// another one's offer counts, since dnsmasq has an identifier for each subnet.
func (c *leaseCheck) refusal() (found podnet.Refusal) {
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
func (c *leaseCheck) describe(why watcher.Ending) string {
	switch why {
	case watcher.EndedByGuest:
		if c.guest == guestGone {
			return "the guest has stopped using the address in this pod: it has shut down or migrated"
		}
		if c.hasAsked && c.standing == expired {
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

// isGuestGone reports whether a guest has stopped, or has migrated to another pod.
func (g *Tracker) isGuestGone(a state.Attachment) bool {
	return a.State == state.Leaving || g.attachments.IsReplaced(a) || !a.HasVF() && errors.Is(g.links.CheckGuestAttached(a), podif.ErrNoGuest)
}

func (g *Tracker) askServerAsStranger(ctx context.Context, a state.Attachment, server netip.Addr) probe.Answer {
	return g.prober.AskServer(ctx, a, server)
}

// findOtherHost looks for a host outside the VM that has the address of its client with a MAC address.
func (g *Tracker) findOtherHost(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr netip.Addr) probe.Presence {
	found := g.prober.AskForRivalUnheard(ctx, a, mac, addr)
	isHost := func(mac net.HardwareAddr) bool { return bytes.Equal(mac, found.Host) }
	isStation := func(s state.Station) bool { return s.Admitted && s.MAC == found.Host.String() }
	// Linux answers for its addresses on all of its interfaces.
	for _, nic := range append(g.attachments.Siblings(a), a) {
		if isHost(nic.HardwareAddr()) || slices.ContainsFunc(nic.VirtualMACs(), isHost) || slices.ContainsFunc(nic.Stations, isStation) {
			return probe.Presence{Answer: probe.No}
		}
	}
	return found
}
