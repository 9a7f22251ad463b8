// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// holdersTimeout is how long a trace asks who has the addresses that a remedy might grant.
const holdersTimeout = 5 * time.Second

// checkDroppedAddresses asks who has the addresses in an attachment's dropped frames, and completes the node's answer.
func (c *Collector) checkDroppedAddresses(ctx context.Context, a state.Attachment, n *evidence.Node) {
	ctx, cancel := context.WithTimeout(ctx, holdersTimeout)
	defer cancel()
	present := slices.DeleteFunc(slices.Clone(n.Drops), droprules.IsDropOver)
	n.Holders = c.findHolders(ctx, a, droprules.AddressesToCheck(slices.Concat(present, n.WouldDrop)))
	for _, drops := range [][]evidence.Drop{n.Drops, n.WouldDrop} {
		for i := range drops {
			drops[i] = droprules.DescribeDrop(drops[i], n.Holders)
		}
	}
}

// checkRequestedAddresses asks who has the addresses that a pod without an attachment requests.
func (c *Collector) checkRequestedAddresses(ctx context.Context, q evidence.Question, on state.Segment) map[netip.Addr]string {
	ctx, cancel := context.WithTimeout(ctx, holdersTimeout)
	defer cancel()
	sender := podnet.DeriveMAC(c.surveyor.clusterID, c.node, on.String(), "holders")
	return askEach(ctx, on, q.Request.All(), func(ctx context.Context, addr netip.Addr) probe.Presence {
		return c.prober.AskSegment(ctx, on, sender, addr)
	})
}

// findHolders doesn't count the workload's other NICs, which may answer for any of its addresses.
func (c *Collector) findHolders(ctx context.Context, a state.Attachment, addrs []netip.Addr) map[netip.Addr]string {
	ask := func(ctx context.Context, a state.Attachment, addr netip.Addr) probe.Presence {
		return c.prober.AskForRival(ctx, a, a.HardwareAddr(), addr)
	}
	if a.IsAudited() {
		ask = c.prober.AskForAudit
	}
	others := c.attachments.OtherInterfaces(a)
	return askEach(ctx, a.Segment(), addrs, func(ctx context.Context, addr netip.Addr) probe.Presence {
		found := ask(ctx, a, addr)
		if slices.ContainsFunc(others, func(other state.Attachment) bool { return other.MAC == found.Host.String() }) {
			return probe.Presence{Answer: probe.No}
		}
		return found
	})
}

// askEach returns the value of evidence.Node.Holders. A segment without outside hosts needs no question, since the controller
// knows all that is there. It asks for one address at a time, so that the end of ctx costs only the last ones.
func askEach(ctx context.Context, on state.Segment, addrs []netip.Addr, ask func(context.Context, netip.Addr) probe.Presence) map[netip.Addr]string {
	holders := map[netip.Addr]string{}
	if !on.HasOutsideHosts() {
		for _, addr := range addrs {
			holders[addr] = ""
		}
		return holders
	}
	for i, addr := range addrs {
		if ctx.Err() != nil || slices.Contains(addrs[:i], addr) {
			continue
		}
		if found := ask(ctx, addr); found.Answer == probe.Yes || found.Answer == probe.No && ctx.Err() == nil {
			holders[addr] = found.Host.String()
		}
	}
	return holders
}

// describeAudited returns the ports that have open findings of audit mode. It asks who has the addresses in these, as far as
// the time allows. These questions can be hundreds, so they give way to the detection of outages.
func (c *Collector) describeAudited(ctx context.Context, q evidence.AuditQuestion) []evidence.AuditedPort {
	ctx, cancel := context.WithTimeout(framebudget.Background(ctx), auditrules.AuditAnswerTime)
	defer cancel()
	ports := []evidence.AuditedPort{}
	for _, a := range c.attachments.All() {
		if !a.IsLive() || !a.IsAudited() || !q.Concerns(a.Namespace, a.Pod) {
			continue
		}
		findings := c.drops.WouldDrop(a)
		if len(findings) == 0 {
			continue
		}
		port := c.drops.DescribeAudited(a)
		port.Holders = c.findHolders(ctx, a, auditrules.AuditedAddresses(port, findings))
		ports = append(ports, port)
	}
	return ports
}
