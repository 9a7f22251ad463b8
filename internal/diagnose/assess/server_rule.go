// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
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
	// mayHaveReturned says that answers are newer than the client's requests, during which no server was known to answer.
	mayHaveReturned bool
	// atGateway is the zero value unless a trace has had the gateway node of a layer2 or layer3 network listen.
	atGateway gatewayView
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
	// lacksOffer says that its ADD has got no offer, whatever the node gets.
	lacksOffer bool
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
	r := f.judgeAnswers()
	if f.atGateway.dropped == "" || r.Reason != podevent.DHCPServerSilent && r.Reason != podevent.NoDHCPOffer {
		return r
	}
	r.Causes, r.Remedies = nil, nil // The reply itself leaves no doubt.
	return r.alsoSeen("%s", f.atGateway.dropped).causedBy(f.atGateway.cause)
}

// judgeAnswers goes by the replies that reach the nodes.
func (f serverFacts) judgeAnswers() Result {
	switch offers := offersOf(f.answers); {
	case len(offers) > 0 && !f.client.lacksOffer:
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
	router, isRelayed := f.relay()
	const harmless = "nothing if it serves only known clients; otherwise "
	switch c := f.client; {
	case f.atGateway.dropped != "" && c.need == willNeedLease:
		return failed(podevent.NoDHCPOffer, "%s", seen)
	case isRelayed && !f.relayFacts().subnetHadLeases && f.others.offered.IsValid() && (c.need == needsLease || c.need == willNeedLease):
		return failed(podevent.NoDHCPOffer, "%s, although other nodes get offers", seen).causedBy(causes...)
	case c.need == needsLease && (c.isAskedFor || !c.wasServed):
		return failed(podevent.NoDHCPOffer, "%s", seen).causedBy(causes...)
	case isRelayed:
		return warning(podevent.NoDHCPOffer, "%s", seen).advise(harmless + checkRelayedScope(router))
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
		check = checkRelayedServer(router) + "; if there are some, " + checkRelayedScope(router)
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

// explainMissingOffer says how the node knows that a server runs, and why that server may make no offer.
func (f serverFacts) explainMissingOffer() (seen string, causes []finding.Candidate) {
	if router, isRelayed := f.relay(); isRelayed {
		if len(offersOf(f.answers)) > 0 {
			return fmt.Sprintf("DHCP server %s answers through the relay with an offer to the node, but no offer has arrived for %s", router.Server, f.client.macText), f.relayFacts().causes()
		}
		return fmt.Sprintf("DHCP server %s answers through the relay, but no offer arrives", router.Server), f.relayFacts().causes()
	}
	if len(f.answers) > 0 {
		servers := describeHosts(serverAddresses(f.answers))
		return fmt.Sprintf("DHCP server %s answers on %s, but offers no address to an unknown client", servers, f.where()), []finding.Candidate{f.noAddress()}
	}
	answered := "a pod that has a lease"
	unserved := "an unknown client"
	if f.client.need == needsLease && f.client.isAskedFor {
		answered = "another pod on the node"
		unserved = f.client.macText
	}
	if f.client.isStarting && !f.hasSurveyed { // An ADD may know the server from the node's own test.
		answered = "other requests from the node"
	}
	server := f.holdersServer
	if !server.IsValid() {
		server = f.others.holder.HoldersServer()
		answered = "a pod on node " + f.others.holder.Name
	}
	return fmt.Sprintf("DHCP server %s answers %s, but no offer arrives for %s", server, answered, unserved), []finding.Candidate{f.noAddress(), finding.MACFilter, lostOffer}
}

// explainSilence narrows down why no server answers. It goes first by what the nodes see now, and then by whether the network has
// had leases before. A server on another VLAN suggests a wrong vlanID only as a last resort, because most sites have one.
func (f serverFacts) explainSilence() Result {
	if _, isRelayed := f.relay(); isRelayed {
		return f.explainSilentRelay()
	}
	vlan, hasMoved := f.vlanWithOwnSubnet()
	switch {
	case hasMoved && !f.siteAnswers:
		return f.explainOtherTag(vlan)
	case f.others.served > 0 && f.siteAnswers:
		return f.silentAlthough(f.servedElsewhere()+", and another host on that network answers this node", dhcpFilter, finding.MACFilter)
	case f.others.served > 0:
		return f.silentAlthough(f.servedElsewhere(), f.switchPort(), finding.MACFilter)
	case f.siteAnswers:
		return f.withHistory(f.silentAlthough("another host on that network answers the node", f.causesFromServerTo(dhcpFilter)...))
	case f.lacksNeighbor && f.others.connected > 0:
		return f.explainSilentNeighbor()
	case f.others.holder != nil:
		return f.silentAlthough("one answers a pod on node "+f.others.holder.Name, f.switchPort(), f.noAddress(), finding.MACFilter)
	case f.movedFrom != nil && f.leaseNode == "" && f.workingNode == "":
		return f.silent().alsoSeen("%s", describeEdit(f.movedFrom)).causedBy(wrongEdit(f.movedFrom), f.serverDown())
	case f.client.wasServed && !f.client.isStarting, f.leaseNode != "", f.hasLeases, f.ignoresHolder:
		return f.withHistory(f.silent(f.causesFromServerTo(f.switchPort())...))
	case len(f.elsewhere) > 0 && !f.client.wasServed && f.workingNode == "":
		return f.suspectVLAN()
	}
	return f.withHistory(f.silent(f.causesWithoutHistory()...))
}

func (f serverFacts) explainSilentRelay() Result {
	causes := f.relayFacts().causes()
	switch {
	case f.others.served > 0:
		return f.silentAlthough(f.servedElsewhere(), causes...)
	case f.siteAnswers:
		return f.withHistory(f.silentAlthough("the router's next hop answers", causes...))
	case f.atGateway.hasRequest:
		return f.withHistory(f.silentAlthough("the requests leave the gateway node", causes...))
	}
	return f.withHistory(f.silent(causes...))
}

func (f serverFacts) silent(causes ...finding.Candidate) Result {
	return failed(podevent.DHCPServerSilent, "%s", f.silence()).causedBy(causes...)
}

func (f serverFacts) silentAlthough(contrast string, causes ...finding.Candidate) Result {
	return failed(podevent.DHCPServerSilent, "%s, although %s", f.silence(), contrast).causedBy(causes...)
}

func (f serverFacts) servedElsewhere() string {
	return "a server answers on " + plaintext.Count(f.others.served, "other node")
}

// withHistory adds the observations that point to the server rather than to this node or this client.
func (f serverFacts) withHistory(r Result) Result {
	if f.lacksNeighbor && !f.siteAnswers {
		r = r.alsoSeen("%s doesn't answer ARP either", f.neighbor)
	}
	if f.others.unserved > 0 {
		r = r.alsoSeen("%d nodes in all have asked, and got no answer", f.others.unserved+1)
	}
	if f.ignoresHolder && f.hasSurveyed {
		return r.alsoSeen("the DHCP server doesn't even answer a pod that has a lease from it")
	}
	if f.client.wasServed {
		return r.alsoSeen("this workload has had a lease on the network before")
	}
	if f.leaseNode != "" {
		return r.alsoSeen("a workload on node %s has got a lease there", f.leaseNode)
	}
	if f.workingNode != "" {
		return r.alsoSeen("a workload on node %s reaches the physical network there", f.workingNode)
	}
	return r
}

// causesFromServerTo returns the causes at the server, and then one at this node unless other nodes have the same fault.
func (f serverFacts) causesFromServerTo(atNode finding.Candidate) []finding.Candidate {
	causes := []finding.Candidate{f.serverDown()}
	if (!f.client.wasServed || f.client.isStarting) && !f.ignoresHolder { // A stopped workload may have lost its address to another.
		causes = append(causes, f.noAddress())
	}
	if f.others.unserved == 0 {
		causes = append(causes, atNode)
	}
	return causes
}

func (f serverFacts) explainSilentNeighbor() Result {
	r := f.silent().alsoSeen("%s doesn't answer ARP either, although it answers on %s", f.neighbor, plaintext.Count(f.others.connected, "other node"))
	if f.neighborIsBorrowed && f.others.unserved > 0 && f.others.holder == nil {
		// A stopped server at a site that routes to each rack looks like a missing VLAN at one that ignores unknown clients.
		return r.alsoSeen("no DHCP server answers there either").causedBy(f.serverDown(), f.switchPort(), finding.MACFilter)
	}
	return r.causedBy(f.switchPort(), finding.MACFilter)
}

// vlanWithOwnSubnet returns another VLAN on which a server offers the subnet that this network is known to have.
func (f serverFacts) vlanWithOwnSubnet() (vlan int, found bool) {
	known := []netip.Addr{f.client.former, f.neighbor, f.others.offered}
	for _, vlan := range slices.Sorted(maps.Keys(f.elsewhere)) {
		if slices.ContainsFunc(f.elsewhere[vlan].Servers, func(s evidence.Server) bool { return slices.ContainsFunc(known, s.Offer.Contains) }) {
			return vlan, true
		}
	}
	return 0, false
}

// explainOtherTag proposes no change to a network that may work on other nodes.
func (f serverFacts) explainOtherTag(vlan int) Result {
	there := evidence.SegmentName(f.conf.PhysicalNetworkName, vlan)
	r := f.silentAlthough("the network's subnet is offered on " + there)
	if f.others.served > 0 || f.others.connected > 0 || f.leaseNode != "" || f.workingNode != "" {
		return r.causedBy(finding.Candidate{Name: finding.SwitchPort.Name, Text: "the node's switch port tags the VLAN differently than the network does",
			Remedy: "correct the native and tagged VLANs of the node's switch port"})
	}
	return f.withVLANPatch(r.causedBy(f.wrongVLAN()), vlan)
}

// suspectVLAN handles a VLAN on which nothing was ever seen, while the same uplink reaches a server on another one.
func (f serverFacts) suspectVLAN() Result {
	var found []string
	for _, vlan := range slices.Sorted(maps.Keys(f.elsewhere)) {
		found = append(found, describeHosts(serverAddresses(f.elsewhere[vlan].Servers))+" on "+evidence.SegmentName(f.conf.PhysicalNetworkName, vlan))
	}
	r := failed(podevent.DHCPServerSilent, "wrong VLAN? No DHCP server answers on %s, but one does elsewhere: %s", f.where(), strings.Join(found, "; "))
	r = r.causedBy(f.wrongVLAN())
	if _, isUntagged := f.elsewhere[0]; isUntagged {
		r = f.withVLANPatch(r, 0)
	}
	return r.causedBy(f.serverDown(), f.noAddress())
}

var dhcpFilter = finding.Candidate{Name: "dhcp-filter", Text: "DHCP is dropped between this node and the server",
	Remedy: "check DHCP snooping, the filters and the relay of the node's switch; " +
		"if the server runs on this node, move it off the interface of OVN-Kubernetes' gateway bridge"}

var lostOffer = finding.Candidate{Name: dhcpFilter.Name, Text: "the server's offers are dropped on their way to the pod",
	Remedy: "if the server's log has offers for the pod, find out where they end with kubectl ovn-dhcp capture"}

// deleteFormerLease is for a reservation that was moved to a new MAC address. dnsmasq offers nothing while the old one has its lease.
const deleteFormerLease = "delete a former client's lease of the reserved address"

func (f serverFacts) serverDown() finding.Candidate {
	cause := finding.ServerDown
	if f.hasSurveyed && f.leaseNode == "" && !f.hasLeases && !f.client.wasServed {
		cause.Remedy += "; if the VLAN is meant to have no server, set ipam.ipv4 to static"
	}
	return cause
}

// noAddress is one cause, since a client can't tell a full pool from a server that doesn't know it.
func (f serverFacts) noAddress() finding.Candidate {
	cause := finding.NoAddress
	searchLog := "look for " + f.client.macText + " in the server's log, which says why; then "
	if !f.client.wasServed {
		cause.Remedy = searchLog + "register the MAC address, enlarge the pool, or " + deleteFormerLease
		cause.Text += f.classClause()
		return cause
	}
	cause.Text = "the DHCP server's pool is full, or this workload's reservation is gone or still leased to another client"
	cause.Remedy = searchLog + "enlarge the pool, restore the reservation, or " + deleteFormerLease
	if f.client.isVM {
		cause.Remedy += "; " + leaserules.HiddenLeaseAdvice
	}
	return cause
}

// classClause continues a cause for a VM's first start, at which the node doesn't know the guest's classes yet.
func (f serverFacts) classClause() string {
	if !f.client.isVM || !f.client.isStarting || f.client.wasServed || f.conf.ProvidesOptions {
		return ""
	}
	return ", or it needs the guest's vendor or user class, which ipam.provide can send"
}

func (f serverFacts) switchPort() finding.Candidate { return missingVLAN(f.conf.VLANID) }

// missingVLAN is the cause for a node that gets no reply on a VLAN, although others do.
func missingVLAN(vlan int) finding.Candidate {
	cause := finding.SwitchPort
	cause.Remedy = fmt.Sprintf("add VLAN %d to the node's switch port, and check that the bridge has the right uplink", vlan)
	if vlan == 0 {
		cause.Remedy = "check the native VLAN of the node's switch port, and that the bridge has the right uplink"
	}
	return cause
}

func (f serverFacts) wrongVLAN() finding.Candidate {
	return finding.Candidate{Name: "wrong-vlan", Text: "vlanID doesn't match the node's switch port, which lacks that VLAN or tags it differently",
		Remedy: "add the VLAN to the node's switch port, or " + ChangeNetwork(*f.network, "vlanID")}
}

// withVLANPatch adds the remedy that moves the network to a VLAN on which a server answers. Only a person knows whether the
// workloads belong there. Running workloads would follow the edit, so there must be none.
func (f serverFacts) withVLANPatch(r Result, vlan int) Result {
	var value any = vlan
	text := fmt.Sprintf("set vlanID to %d, if the workloads belong there", vlan)
	if vlan == 0 {
		value = nil
		text = fmt.Sprintf("remove vlanID, but only if %d is the switch ports' native VLAN", f.conf.VLANID)
	}
	patches := propose.NetworkPatches(*f.network, map[string]any{"vlanID": value})
	if len(patches) == 0 || f.client.isOnTrunk || !f.isUnused {
		return r
	}
	if f.network.NADResource != "" { // The patch alone would leave new workloads with a request that no node can meet.
		text += "; also change the VLAN in the annotation " + noderesource.NADAnnotation + ", and in the workloads that request this resource"
		patches = nil
	}
	remedy := propose.ChangeVLAN.With(text, patches...)
	remedy.Cause = f.wrongVLAN().Name
	return r.withRemedies(remedy)
}

// causesWithoutHistory are for a VLAN on which nothing is known to have answered this node. If that holds for all nodes, a
// mistyped vlanID is likelier than a server that has just failed.
func (f serverFacts) causesWithoutHistory() []finding.Candidate {
	switch {
	case f.workingNode != "":
		return []finding.Candidate{f.serverDown(), f.switchPort(), f.noAddress()}
	case f.client.wasServed, f.conf.VLANID == 0:
		return []finding.Candidate{f.serverDown(), noVLAN, f.noAddress()}
	}
	return []finding.Candidate{noVLAN, f.serverDown(), f.noAddress()}
}

var noVLAN = finding.Candidate{Name: "wrong-vlan", Text: "vlanID is wrong, or the node's switch port lacks that VLAN or filters MAC addresses",
	Remedy: "check vlanID, that the node's switch port has the VLAN, and that there is no " + finding.MACFilter.Text}
