// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkServers finds out which DHCP servers answer on the network, no matter who asks.
func checkServers(a *attachment) Result {
	if a.isStatic() {
		return ok("none is asked")
	}
	if a.isIPv6Only() {
		return ok("the network has no IPv4, so no DHCPv4 server is asked")
	}
	if a.isStaticOnly() {
		return ok("the network has none: ipam.ipv4 is static")
	}
	if a.isAdopted() {
		return ok(adoptedNeedsNone)
	}
	for _, p := range a.record.NodeProblems {
		if p.Reason == podevent.DHCPServersDiffer { // The node has heard more than one survey can show.
			return a.differingServers(p)
		}
	}
	return a.unlessGuestIsStatic(a.afterLoss(a.servers()))
}

// differingServers returns the result for a node's problem with two DHCP servers. It fails if a lease seems to be the wrong one's.
func (a *attachment) differingServers(p entryproblem.Problem) Result {
	r := resultOf(a.problemFinding(p))
	if p.IsOwn && !p.Advisory {
		r.Verdict = Failed
	}
	return r
}

// afterLoss adds to a failure at the DHCP server that the lease is lost, if it is.
func (a *attachment) afterLoss(f Result) Result {
	if f.Verdict == Failed && leaserules.HasLostLease(a.entry) && !a.awaitsFirstLease() {
		f.Observations[0].Text = "the lease is lost: " + f.Observations[0].Text
	}
	return f
}

// outcomeOfExpiry says what happens to the address if no server renews its lease.
func (a *attachment) outcomeOfExpiry() string {
	switch d := a.entry.DHCP; {
	case d.Answer != nil:
		return "the guest keeps its address while no server answers"
	case d.Renewal.Identity != "":
		return "a guest that uses its address keeps it while no server answers, but its own DHCP client may remove it when the lease ends"
	}
	return "the pod loses its address when its lease ends"
}

// siteAnswers reports whether the node has just had a reply from a host on the attachment's VLAN.
func (a *attachment) siteAnswers() bool {
	return a.measured().Verdict == sitereport.Reachable || a.measured().Reason == podevent.LargePacketsLost && !a.Node.Reachability.Silent
}

// macText names the attachment's MAC address, which a failed ADD has taken out of the annotation again.
func (a *attachment) macText() string {
	mac := a.entry.MAC.String()
	if mac == "" && a.add != nil {
		mac = a.add.MAC
	}
	return strings.TrimSpace("the pod's MAC address " + mac)
}

func (a *attachment) servers() Result {
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.conf == nil || a.Node.MappingError != "" || a.Node.VSwitchError != "":
		return pending("the network can't be reached")
	case a.Node.Servers.Error != "":
		return unknown("can't look for DHCP servers: %s", a.Node.Servers.Error)
	}
	return a.judgeServersFor(a.dhcpClient())
}

// judgeServersFor applies the rule about DHCP servers to the survey of the attachment's node, and to those of other nodes.
func (a *attachment) judgeServersFor(client dhcpClient) Result {
	f := a.serverFacts()
	f.client = client
	if u := a.unanswered(); u != nil && a.isRelayed() { // The controller's sample of workloads may lack this node.
		f.hasLeases = f.hasLeases || u.HasLeases
	}
	other := a.WorkloadWithNeighbor()
	f.neighbor = other.Neighbor
	f.neighborIsBorrowed = true
	for _, n := range a.Compared {
		if n.Name != a.Node.Name {
			f.others.add(n, true)
			continue
		}
		f.siteAnswers = f.siteAnswers || n.HasNeighbor()
		f.lacksNeighbor = n.LacksNeighbor()
		f.cutOff = cmp.Or(f.cutOff, attachmentOf(a.now, evidence.Evidence{Node: n}).cutOff())
	}
	if f.others == (nodesSummary{}) && other.ReachesSite && other.Node != a.Node.Name { // The entry stands in for that node's answer.
		f.others.connected = 1
	}
	return f.judge()
}

// serverFacts returns the facts that both traces have from one node and the controller.
func (a *attachment) serverFacts() serverFacts {
	n := a.Node
	f := serverFacts{
		conf: a.wiring(), network: a.Evidence, hasSurveyed: true, answers: n.Servers.Servers, elsewhere: n.Elsewhere,
		holdersServer: n.HoldersServer(), siteAnswers: a.siteAnswers(), cutOff: a.cutOff(), movedFrom: n.MovedFrom, atGateway: a.viewAtGateway(),
	}
	if n.LeaseHolder != nil {
		f.leaseNode = n.Name
		f.ignoresHolder = a.hasAddress() && missesInform(a.conf, n.LeaseHolder.SilentServer)
	}
	f.isUnused = a.Controller != nil && a.Controller.SegmentUnused
	for _, other := range a.OtherWorkloads() {
		if other.HasGotLease {
			f.leaseNode = cmp.Or(f.leaseNode, other.Node)
			f.hasLeases = f.hasLeases || other.Node == n.Name
		}
		if other.ReachesSite {
			f.workingNode = cmp.Or(f.workingNode, other.Node)
		}
	}
	return f
}

// missesInform reports whether a server has ignored a DHCPINFORM that it should answer. That message lacks the options of
// ipam.provide, by which a server may admit its clients.
func missesInform(conf *podnet.NetConf, silentServer netip.Addr) bool {
	return silentServer.IsValid() && len(conf.DHCP.Provide) == 0
}

// cutOff returns the finding about a node that doesn't reach the site, or nil. A workload that has lost its lease can't show that
// any more, but its entry remembers it.
func (a *attachment) cutOff() *Result {
	if a.measured().Reason == podevent.SiteUnreachable {
		return new(failedBy(a.measured()))
	}
	for _, p := range a.record.NodeProblems {
		if p.Reason == podevent.SiteUnreachable && !a.hasRechecked(p.Reason) {
			return new(resultOf(a.problemFinding(p)))
		}
	}
	return nil
}

// dhcpClient describes the attachment as a client of the servers.
func (a *attachment) dhcpClient() dhcpClient {
	d := a.entry.DHCP
	var exchange evidence.Exchange
	if a.add != nil && a.add.DHCP != nil {
		exchange = *a.add.DHCP
	}
	c := dhcpClient{
		macText:         a.macText(),
		isVM:            podnet.VMName(a.Subject) != "",
		isStarting:      a.add != nil,
		isOnTrunk:       trunk.IsVLAN(a.Interface),
		isAnswered:      exchange.Refusals > 0 || exchange.Conflict != "" || exchange.Mismatch != "" || exchange.Rejected != nil || exchange.Defects != "",
		former:          cmp.Or(a.entry.Leased().Addr(), d.Renewal.Lapsed, d.Former, exchange.Former),
		outcomeOfExpiry: a.outcomeOfExpiry(),
	}
	for _, p := range a.record.NodeProblems {
		if p.DHCP.Address.Is4() {
			c.former = cmp.Or(c.former, p.DHCP.Address)
		}
	}
	c.wasServed = c.former.IsValid() || d.State == podnet.StateLost && !a.awaitsFirstLease()
	c.lacksOffer = a.isRelayed() && a.unanswered() != nil && a.viewAtGateway().dropped != ""
	c.isAskedFor = c.isStarting || !c.isVM || d.Answer != nil
	isRetrying := a.add != nil && a.add.DHCP != nil && a.add.Ended.IsZero()
	switch lease := checkLease(a); {
	case a.hasAddress() && (lease.Reason != podevent.DHCPNoLease || !lease.hasFailed() || a.hasConfirmedAddress()):
		c.need = needsRenewals
		c.lacksRenewals = lease.Reason == podevent.DHCPRenewalUnanswered && lease.Impact == finding.AtRisk || lease.Reason == podevent.DHCPLeaseOverdue
	case isRetrying || lease.hasFailed() && a.Node.RenewalError == "" && lease.Reason != podevent.PortSecurityDropped:
		c.need = needsLease
	}
	return c
}

func (a *attachment) isRelayed() bool { return a.conf != nil && a.conf.DHCP.Relay != nil }

// unanswered returns what the node has known during the attachment's last ADD to which no server has replied, or nil.
func (a *attachment) unanswered() *evidence.Unanswered {
	if a.add == nil || a.add.DHCP == nil {
		return nil
	}
	return a.add.DHCP.Unanswered
}

// smallestMTU is the size of packets that every IPv4 host takes (RFC 791).
const smallestMTU = 576

// ServerQuestions returns, by node, the questions whose answers belong in Evidence.Compared. The nodes of other workloads look
// for the server, and all send an ARP probe to the gateway of one. That tells a stopped server from a missing VLAN.
func ServerQuestions(e evidence.Evidence) map[string]evidence.Question {
	n := e.Node
	if n == nil || !e.ExpectsServer() || n.Address.IsValid() || !n.HasSurveyed() || len(n.Servers.Servers) > 0 || n.HoldersServer().IsValid() {
		return nil
	}
	q := e.Question
	q.Pod = evidence.NoPod
	q.Packet = false
	neighbor := e.WorkloadWithNeighbor().Neighbor
	questions := map[string]evidence.Question{}
	for i, other := range e.OtherWorkloads() {
		q.Network = &evidence.NetworkQuestion{Client: i, Neighbor: neighbor}
		questions[other.Node] = q
	}
	delete(questions, n.Name)
	if !neighbor.IsValid() {
		return questions
	}
	q.StaticOnly = true // The node has looked for servers already.
	q.Network = &evidence.NetworkQuestion{Neighbor: neighbor}
	if n.Reachability == nil || !n.Reachability.Peer.IsValid() {
		q.Network.MTU = smallestMTU // Now that the node knows a host, it can test the way to the site.
	}
	questions[n.Name] = q
	return questions
}

// nodesSummary counts what several nodes have seen on one segment.
type nodesSummary struct {
	// served is the number of nodes that a DHCP server has answered, and unserved the number that have asked in vain.
	served, unserved int
	// connected is the number of nodes that the question's neighbor has answered.
	connected int
	// holder is a node on which a server answers a pod that has a lease, or nil.
	holder *evidence.Node
	// offered is an address that a server has offered.
	offered netip.Addr
}

// add counts a node's answer. wasToSurvey says that its question was to look for servers.
func (s *nodesSummary) add(n *evidence.Node, wasToSurvey bool) {
	switch {
	case len(n.Servers.Servers) > 0:
		s.served++
	case wasToSurvey && n.HasSurveyed():
		s.unserved++
	}
	if n.HasNeighbor() {
		s.connected++
	}
	if n.HoldersServer().IsValid() {
		s.holder = cmp.Or(s.holder, n)
	}
	for _, server := range n.Servers.Servers {
		s.offered = cmp.Or(s.offered, server.Offer.Addr())
	}
}

func offersOf(servers []evidence.Server) []evidence.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s evidence.Server) bool { return !s.Offer.IsValid() })
}
