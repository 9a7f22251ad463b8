// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// examineSite tests the way to the site, and puts the result into the node's answer.
func (c *Collector) examineSite(ctx context.Context, r reachability.Request, n *evidence.Node) {
	o, isOwn, err := c.site.Examine(ctx, r)
	if err != nil {
		n.SiteUntested = err.Error()
		return
	}
	n.Reachability = siterules.ReachabilityOf(o, isOwn)
	if j := siterules.Judge(o); o.Reply != outcome.Passed && j.Verdict == sitereport.Unreachable {
		n.Site = &evidence.Reply{Error: j.Message()}
	}
}

// findOtherHolder asks whether another host has an attachment's address.
func (c *Collector) findOtherHolder(ctx context.Context, a state.Attachment) *evidence.Reply {
	mac, err := c.site.FindOtherHolder(ctx, a)
	return &evidence.Reply{MAC: mac, Error: errorText(err)}
}

// AskRelay reports whether a DHCP server answers the node on a segment.
func (c *Collector) AskRelay(ctx context.Context, on state.Segment) outcome.Result {
	found := c.surveyor.dhcpServersOn(ctx, on)
	if found.Error != "" {
		return outcome.Untested
	}
	return outcome.Of(len(found.Servers) > 0)
}

// FindServers returns the DHCP servers that offer the node an address on a segment.
func (c *Collector) FindServers(ctx context.Context, on state.Segment) (offering []netip.Addr) {
	for _, server := range c.surveyor.dhcpServersOn(ctx, on).Servers {
		if server.Offer.IsValid() {
			offering = append(offering, server.Address)
		}
	}
	return offering
}

// findHoldersServer finds out whether a server that ignores strangers serves the node's workloads. Behind a relay, or for guests,
// no DHCPINFORM shows that, but a waiting workload's last ADD may have.
func (c *Collector) findHoldersServer(ctx context.Context, on state.Segment) *evidence.Reply {
	reply := c.askAsLeaseHolder(ctx, on)
	if reply == nil || len(reply.From) > 0 || reply.SilentServer.IsValid() {
		return reply
	}
	if server := c.ignoringServer(on); server.IsValid() {
		return &evidence.Reply{From: []netip.Addr{server}}
	}
	return reply
}

// askAsLeaseHolder sends a DHCPINFORM from a pod that has a lease on a segment. It returns nil if no workload is known to have got
// a lease there. After an edit of the network, only an answer shows that, since the lease may be from another VLAN.
func (c *Collector) askAsLeaseHolder(ctx context.Context, on state.Segment) (reply *evidence.Reply) {
	var askAsMoved func() *evidence.Reply
	for _, a := range c.attachments.All() {
		lease, ok := c.leases.Get(a)
		if !ok || !a.IsLive() || a.Segment() != on || !a.LeasesIPv4() || !lease.Server.IsValid() {
			continue
		}
		switch {
		case !a.IsVM() && !a.HasFollowedEdit():
			return sendInform(ctx, a, lease)
		case !a.IsVM():
			askAsMoved = func() *evidence.Reply { return sendInform(ctx, a, lease) }
		case !a.HasFollowedEdit():
			reply = &evidence.Reply{Error: "the node sends no DHCPINFORM for a guest"}
		}
	}
	if askAsMoved == nil {
		return reply
	}
	if answer := askAsMoved(); len(answer.From) > 0 {
		return answer
	}
	return reply
}

// informTimeout is how long DHCP servers have to answer a DHCPINFORM.
const informTimeout = 3 * time.Second

// sendInform sends a DHCPINFORM from the pod's interface, and returns the servers that answer.
func sendInform(ctx context.Context, a state.Attachment, lease dhcp.Lease) *evidence.Reply {
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), informTimeout)
	defer cancel()
	servers, err := dhcp.Inform(ctx, a.Netns, a.IfName, lease)
	switch {
	case len(servers) > 0:
		return &evidence.Reply{From: servers}
	case err != nil:
		return unsent(err)
	}
	reply := &evidence.Reply{Error: "no DHCP server answers"}
	if lease.Addr.Contains(lease.Server) { // Some servers never answer a DHCPINFORM that comes through a relay.
		reply.SilentServer = lease.Server
	}
	return reply
}

// pingNextHop sends ICMP echo requests through the pod's kernel, from the leased address to the next hop.
func pingNextHop(ctx context.Context, a state.Attachment, lease dhcp.Lease, hop netip.Addr) *evidence.Reply {
	switch err := probe.PingFromPod(ctx, a, lease.Addr.Addr(), hop); {
	case errors.Is(err, rawlink.ErrNoAnswer):
		return &evidence.Reply{Error: err.Error()}
	case err != nil:
		return unsent(err)
	}
	return &evidence.Reply{From: []netip.Addr{hop}}
}

// unsent returns the result of a request that could not be sent.
func unsent(err error) *evidence.Reply {
	return &evidence.Reply{Error: err.Error(), Unsent: cmp.Or(unsentCauseInPod(err), assess.UnsentOther)}
}

// unsentCauseInPod returns the value of Reply.Unsent for an error of the pod's kernel, or "" for any other error.
func unsentCauseInPod(err error) string {
	errno, _ := errors.AsType[syscall.Errno](err)
	op, isOp := errors.AsType[*net.OpError](err)
	switch errno {
	case syscall.EPERM:
		if isOp && op.Op == "write" { // Netfilter has dropped the packet. Other calls fail like this for lack of a capability.
			return assess.UnsentFirewall
		}
	case syscall.ENETUNREACH, syscall.EHOSTUNREACH:
		return assess.UnsentRoute
	case syscall.EADDRNOTAVAIL:
		return assess.UnsentAddress
	case syscall.ENETDOWN, syscall.ENODEV, syscall.ENXIO:
		return assess.UnsentInterface
	}
	return ""
}
