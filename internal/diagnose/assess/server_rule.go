// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// serverFacts is what is known about the DHCP servers of a segment, as one node sees them. "trace pod", "trace network" and an ADD
// that gets no lease each fill in what they have.
type serverFacts struct {
	conf evidence.Wiring
	// network has the NAD, for the remedies that change it.
	network *evidence.Evidence
	client  dhcpClient

	// hasSurveyed says that the node has posed as a new client. answers are the replies, and elsewhere those on other VLANs.
	hasSurveyed bool
	answers     []evidence.Server
	elsewhere   map[int]evidence.Servers
	// holdersServer is the server that has answered a pod with a lease on this node.
	holdersServer netip.Addr
	// ignoresHolder says that the server has answered no such pod on any node, which rules out a mere lack of addresses.
	ignoresHolder bool
	// leaseNode is a node on which another workload has got a lease on the segment. An ADD knows only that its own node hasLeases.
	leaseNode string
	hasLeases bool
	// workingNode is one on which another workload there reaches the site. isUnused says that there is no other workload.
	workingNode string
	isUnused    bool
	// movedFrom is as in Node.
	movedFrom *uplink.Settings

	// siteAnswers says that some host on the segment answers the node. cutOff is the finding about a node that reaches none.
	siteAnswers bool
	cutOff      *Result
	// neighbor is the host to which the nodes have sent an ARP probe. lacksNeighbor says that it hasn't answered this one.
	neighbor      netip.Addr
	lacksNeighbor bool
	// neighborIsBorrowed says that it is the gateway of another node's workload, and so may be in another rack's subnet.
	neighborIsBorrowed bool
	others             nodesSummary
}

// dhcpClient is the workload for whose sake the servers are looked at.
type dhcpClient struct {
	need            dhcpNeed
	macText         string
	isVM, isOnTrunk bool
	// wasServed says that it has had a lease on the network. former is that lease's address, if it is known.
	wasServed bool
	former    netip.Addr
	// isStarting says that its ADD has not succeeded, so that an earlier lease may have been on another node.
	isStarting bool
	// isAskedFor says that the node sends its requests. A guest's own client may have stopped asking.
	isAskedFor bool
	// isAnswered says that a server has replied to these requests, although with no usable lease.
	isAnswered bool
	// lacksRenewals says that its requests to renew its lease go unanswered.
	lacksRenewals   bool
	outcomeOfExpiry string
}

// dhcpNeed says what a client needs from a server.
type dhcpNeed int

const (
	needsNothing  dhcpNeed = iota // It has no lease, and isn't known to ask for one.
	needsRenewals                 // It has a lease.
	needsLease                    // It lacks a lease.
	willNeedLease                 // It stands for any workload that starts on the node.
)

// judge is the only rule about a segment's DHCP servers.
func (f serverFacts) judge() Result {
	switch offers := offersOf(f.answers); {
	case len(offers) > 0:
		return f.judgeOffers(offers)
	case f.client.isAnswered:
		return ok("one answers the pod's own requests")
	case len(f.answers) > 0, f.holdersServer.IsValid(), f.others.holder != nil && f.others.served == 0 && f.siteAnswers:
		return f.judgeMissingOffer()
	case f.client.need == needsNothing, f.client.need == needsRenewals:
		return f.judgeHarmlessSilence()
	case f.cutOff != nil:
		r := *f.cutOff
		r.Observations = slices.Concat(f.silent().Observations, r.Observations)
		return r
	}
	return f.explainSilence()
}

func (f serverFacts) where() string {
	return evidence.SegmentName(f.conf.PhysicalNetworkName, f.conf.VLANID)
}

func (f serverFacts) relay() (router topology.Router, isRelayed bool) {
	return f.conf.Router, f.conf.Router.Server.IsValid()
}

// judgeOffers allows for failover pairs, and for VLANs with several subnets.
func (f serverFacts) judgeOffers(offers []evidence.Server) Result {
	all := evidence.DescribeOffers(offers)
	_, isRelayed := f.relay()
	switch rivalry := siterules.JudgeOffers(offers); {
	case isRelayed:
		return ok("%s through the relay", all)
	case len(rivalry.Causes) > 0:
		return siteResult(Warning, rivalry)
	case rivalry.Reason != "":
		return siteResult(Warning, rivalry).advise("nothing if the VLAN is meant to have these subnets; otherwise " + finding.SecondServer.Remedy)
	case len(offers) > 1:
		return ok("%d DHCP servers answer on %s: %s", len(offers), f.where(), all)
	}
	return ok("%s", all)
}

// judgeMissingOffer handles a server that runs, but makes no offer to a new client.
func (f serverFacts) judgeMissingOffer() Result {
	seen, causes := f.explainMissingOffer()
	_, isRelayed := f.relay()
	const harmless = "nothing if it serves only known clients; otherwise "
	switch c := f.client; {
	case c.need == needsLease && (c.isAskedFor || !c.wasServed):
		return failed(podevent.NoDHCPOffer, "%s", seen).causedBy(causes...)
	case isRelayed:
		return warning(podevent.NoDHCPOffer, "%s", seen).advise(harmless + f.checkScope())
	case c.need == willNeedLease:
		const remedy = harmless + "check that its scope has free addresses, of which this check may hold as many as --parallel"
		return warning(podevent.NoDHCPOffer, "%s", seen).advise(remedy)
	}
	return ok("%s", seen)
}

// judgeHarmlessSilence names a cause only if the server ignores a pod with a lease too. Otherwise it may just ignore unknown
// clients, and the check of the lease reports renewals that go unanswered.
func (f serverFacts) judgeHarmlessSilence() Result {
	if f.cutOff != nil {
		return unknown("not checked: the node doesn't reach the physical network")
	}
	check := "check that the DHCP server is running"
	if router, isRelayed := f.relay(); isRelayed {
		check = checkRelayedServer(router)
	}
	if f.ignoresHolder && f.client.need == needsRenewals {
		r := f.explainSilence().alsoSeen("%s", f.client.outcomeOfExpiry).withImpact(finding.AtRisk)
		r.Verdict = Warning
		return r
	}
	remedy := "nothing if it ignores unknown clients; otherwise " + check
	if f.client.lacksRenewals {
		remedy = check
	}
	if f.client.need == needsRenewals {
		remedy += "; " + f.client.outcomeOfExpiry
	}
	return warning(podevent.DHCPServerSilent, "%s now", f.silence()).advise(remedy)
}

func (f serverFacts) silence() string {
	if router, isRelayed := f.relay(); isRelayed {
		return fmt.Sprintf("no offer comes from %s through the relay", router.Server)
	}
	return "no DHCP server answers on " + f.where()
}

func serverAddresses(servers []evidence.Server) (all []netip.Addr) {
	for _, s := range servers {
		all = append(all, s.Address)
	}
	return all
}

func describeHosts(all []netip.Addr) string {
	return plaintext.FirstFew(slices.Compact(podnet.Texts(all)), 2)
}
