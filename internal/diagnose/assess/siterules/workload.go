// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// WorkloadProbes is what a node's probes have found about one workload.
type WorkloadProbes struct {
	// Subnet is the observation for all workloads of its subnet. MTU is the workload's own.
	Subnet Observation
	MTU    int
	// HasOwnPeer says that the workload's own lease or range names the host that was asked, and that the NIC is in use.
	HasOwnPeer bool
	// CanSend says that the node can probe in the workload's name. LacksRoute is as in Observation.
	CanSend, LacksRoute bool
	// IsAskedInVain says that a neighbor has lately kept asking for the workload's address.
	IsAskedInVain bool
	// Isolation and Conflict are the confirmed results of IsolationProblem and ConflictProblem.
	Isolation, Conflict entryproblem.Problem
	// Server is the result of RivalryProblem.
	Server entryproblem.Problem
}

// JudgeWorkload returns what a workload's entry should say.
func JudgeWorkload(w WorkloadProbes) (sitereport.Verdict, entryproblem.Problem) {
	o := w.Subnet
	o.MTU = min(o.MTU, w.MTU)
	o.IsPeerUnused = !w.HasOwnPeer
	o.LacksRoute = w.LacksRoute
	if !w.IsAskedInVain && (!o.HasAnswered || !o.needsPeer()) { // The caller is the only sign of an outage, and perhaps of other workloads'.
		o.Caller = outcome.Untested
	}
	j := Judge(o)
	switch {
	case j.Reason == podevent.SiteUnreachable && o.mayBeSendersFault() && !w.CanSend:
		return sitereport.Unknown, entryproblem.Problem{}
	case j.Reason == podevent.SiteUnreachable:
	case w.Isolation.Reason != "":
		return sitereport.Unreachable, w.Isolation
	case w.Conflict.Reason != "":
		return sitereport.Unknown, w.Conflict
	case w.Server.Advisory && j.Reason == "":
		return j.Verdict, w.Server
	case w.Server.AtRisk && !j.IsHarmful(): // The gateway that answers may not lead to the site.
		return sitereport.Unknown, w.Server
	}
	p := j.givenWrongLease(w.Server).Problem()
	if p.Reason != "" && o.Reply == outcome.Failed && o.HasAnswered && o.needsPeer() {
		p.SilentPeer = o.Peer
		p.SilentSince = o.SilentSince.UTC().Truncate(time.Second)
	}
	return j.Verdict, p
}

// mayBeSendersFault reports whether only one workload has asked, and the way between the uplink and the site is not to blame.
func (o Observation) mayBeSendersFault() bool {
	isLostInBridge := o.Link == outcome.Passed && (o.Sent == outcome.Failed || o.Received == outcome.Passed)
	return o.Neighbor == outcome.Untested && (o.OtherMAC == outcome.Passed || isLostInBridge)
}

// IsolationProblem returns the problem of a workload that the site doesn't answer while it answers others, or the zero value.
func IsolationProblem(o Observation) entryproblem.Problem {
	if j := Judge(o); j.Verdict == sitereport.Unreachable {
		j.IsOwn = true
		return j.Problem()
	}
	return entryproblem.Problem{}
}

// ConflictProblem returns the problem of a workload for whose address another MAC address answers. It is zero if that is "".
func ConflictProblem(otherMAC string, addr netip.Addr) entryproblem.Problem {
	if otherMAC == "" {
		return entryproblem.Problem{}
	}
	return entryproblem.Problem{Reason: podevent.DuplicateAddress, IsOwn: true, Message: fmt.Sprintf("another host, %s, also answers ARP for %s", otherMAC, addr)}
}

// DoubleProblem returns the problem of a workload whose MAC and IP address another host keeps using.
func DoubleProblem(mac string, addr netip.Addr) entryproblem.Problem {
	evidence := fmt.Sprintf("ARP from the workload's addresses, %s and %s, keeps arriving from outside the node", mac, addr)
	return Judgement{Reason: podevent.DuplicateAddress, Evidence: evidence, Causes: []finding.Candidate{finding.MACInUse}, IsOwn: true}.Problem()
}

// SilenceProblem returns the note about a guest that doesn't answer for its address. It may just be paused.
func SilenceProblem(addr netip.Addr) entryproblem.Problem {
	message := fmt.Sprintf("the guest doesn't answer the node's requests for %s: it may be paused, or have lost the address", addr)
	return entryproblem.Problem{Reason: podevent.GuestSilent, Advisory: true, Message: message}
}

// GivenSilence adds a SilenceProblem, which may be the zero value, to a result of JudgeWorkload. The verdict stays unless a worse
// problem hides the note, because a migration needs it as the measurement of the site.
func GivenSilence(verdict sitereport.Verdict, p, silence entryproblem.Problem) (sitereport.Verdict, entryproblem.Problem) {
	switch {
	case silence.Reason == "":
		return verdict, p
	case p.Reason == "", p.Advisory && verdict == sitereport.Reachable:
		return verdict, silence
	case verdict == sitereport.Reachable:
		return sitereport.Unknown, p
	}
	return verdict, p
}
