// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// examineSite tests the way to the site, and puts the result into the node's answer.
func (c *Collector) examineSite(ctx context.Context, r reachability.Request, n *evidence.Node) {
	o, isOwn, err := c.site.Examine(ctx, r)
	if err != nil {
		n.SiteUntested = err.Error()
		return
	}
	j := siterules.Judge(o)
	n.Reachability = siterules.ReachabilityOf(o, isOwn)
	// Commands up to v0.5.0 read only Site.
	switch {
	case o.Reply == outcome.Passed:
		n.Site = &evidence.Reply{From: []netip.Addr{o.Peer}}
	case j.Verdict == sitereport.Unreachable:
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
