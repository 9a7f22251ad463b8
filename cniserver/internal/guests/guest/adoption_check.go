// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// timeoutOf allows for a new grant, after which all guests of the node wait for the frames of their checks for conflicts.
func timeoutOf(check adoption.Check) time.Duration {
	if check.Probe && !check.HasPartner {
		return 15 * time.Minute
	}
	return jobTimeout
}

// checkAddress sends the frames of a check.
func (g *Tracker) checkAddress(ctx context.Context, a state.Attachment, check adoption.Check) (result adoption.Result) {
	if check.IsRetry {
		if err := g.prober.AwaitRetryTurn(ctx); err != nil {
			return adoption.Result{Err: err}
		}
	}
	if check.Standby {
		if err := probe.AwaitReplyTurn(ctx, a); err != nil {
			return adoption.Result{Err: err}
		}
	}
	other := g.askLastHost(ctx, a, check)
	switch {
	case check.Standby && !g.prober.GuestReplies(ctx, probe.To(a), check.Addr, neigh.GuestNIC):
		return adoption.Result{Removed: true}
	case other.Answer != probe.No:
	case check.LastHostIsPartner: // The controller's offer will lead to the whole question.
	case check.HasPartner:
		other = g.askHolder(ctx, a, check.Addr)
	case check.Probe && !a.Segment().IsRouted(): // on a routed segment the controller knows all hosts
		other = g.findConflict(ctx, probe.NetworkQuestion{NIC: a, Addr: check.Addr, MayBeFailover: check.MayBeFailover})
	}
	if other.Host != nil && (check.IdentifyAgain || !slices.Equal(other.Host, check.LastHost)) {
		return adoption.Result{Host: other.Host, HostKind: g.identifyHost(ctx, a, check.Addr, other.Host)}
	}
	if other.Answer != probe.No {
		return adoption.Result{Host: other.Host, Err: other.Err}
	}
	result.NoWitness = check.HasPartner && !g.hasWitness(ctx, a, check.Addr)
	for _, addr := range check.Ask {
		answers, err := g.prober.AskGuest(ctx, replacementQuestion(a, addr, check.Addr))
		if err != nil {
			return adoption.Result{Err: err}
		}
		if answers[addr] == probe.No {
			result.Abandoned = append(result.Abandoned, addr)
		}
	}
	return result
}

// findConflict takes its time as long as audit mode lets the guest's traffic pass anyway.
func (g *Tracker) findConflict(ctx context.Context, q probe.NetworkQuestion) probe.Presence {
	if !q.NIC.IsAudited() {
		return g.prober.AskNetwork(ctx, q)
	}
	return g.prober.AskAtLeisure(ctx, q, func() bool {
		now, _ := g.attachments.Get(q.NIC.Key())
		return !now.IsAudited()
	})
}

// askLastHost asks the host that has answered in the previous check. The answer is No if there is none.
func (g *Tracker) askLastHost(ctx context.Context, a state.Attachment, check adoption.Check) probe.Presence {
	if check.LastHost == nil {
		return probe.Presence{Answer: probe.No}
	}
	isThere, err := g.prober.StillAnswers(ctx, a, probe.Neighbor{Addr: check.Addr, MAC: check.LastHost})
	switch {
	case isThere:
		return probe.Presence{Answer: probe.Yes, Host: check.LastHost}
	case err != nil:
		return probe.Presence{Answer: probe.Unknown, Err: err}
	}
	return probe.Presence{Answer: probe.No}
}

// identifyHost asks the API whose MAC address has answered for an address.
func (g *Tracker) identifyHost(ctx context.Context, a state.Attachment, addr netip.Addr, host net.HardwareAddr) adoption.HostKind {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	isPartner, err := g.pods.IsPartner(ctx, a, addr, host)
	switch {
	case isPartner:
		return adoption.Partner
	case err != nil:
		return adoption.Unidentified
	}
	return adoption.Stranger
}

// replacementQuestion asks whether a guest still has an address, now that it uses another one.
func replacementQuestion(a state.Attachment, addr, other netip.Addr) probe.GuestQuestion {
	return probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Witnesses: []netip.Addr{other}, Policy: neigh.GuestAddress}
}
