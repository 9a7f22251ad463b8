// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// checkServers applies the rule about DHCP servers to a workload that would start on the node.
func (n networkNode) checkServers() NetworkCheck {
	network := n.network
	switch problem := n.Answer.Servers.Error; {
	case network.lacksNodePort(n.Name):
		return skipped("not checked: the node has had no pod on the network").showing("")
	case !network.isLayer2() && n.Answer.MappingError != "":
		return noMapping()
	case problem != "" && !network.isLayer2():
		return cannotSend(problem)
	case problem != "" && network.fromController() == nil:
		return unknown("not checked, perhaps because the node has had no pod on the network: %s", problem).showing("")
	case problem != "":
		return failed(podevent.OpenVSwitchUnavailable, "the node can't send on the network: %s", problem).
			advise("check that ovn-controller is running on the node, and see its log").showing("")
	case n.found().WrongLease != nil:
		r := resultOf(n.pod.problemFinding(*n.found().WrongLease)).alsoSeen("a workload on the node has that lease, and status -A --problems names it")
		return r.showing(describeHosts(serverAddresses(n.servers())))
	case len(n.servers()) > 0:
		return n.checkOffers().showing(describeHosts(serverAddresses(n.servers())))
	case !network.isLayer2() && n.hasOwnFault():
		return notReachingSite()
	}
	r := n.checkSilence()
	if r.hasFailed() && !network.isLayer2() && n.pod.cutOff() != nil { // The server's silence is only the first sign of that.
		r.Reason = podevent.SiteUnreachable
	}
	return r.showing("none")
}

func (n networkNode) serverFacts() serverFacts {
	f := n.pod.serverFacts()
	f.client = dhcpClient{need: willNeedLease, macText: "the workloads' MAC addresses"}
	if n.network.unleased > 0 {
		f.client.need = needsLease
	}
	f.leaseNode = cmp.Or(n.network.leaseNode, f.leaseNode)
	f.movedFrom = n.network.movedFrom
	f.ignoresHolder = n.network.ignoresHolder()
	f.cutOff = nil // That has a column of its own.
	f.others = n.network.nodesSummary
	if len(n.servers()) == 0 && n.Answer.HasSurveyed() {
		f.others.unserved--
	}
	if n.network.isLayer2() {
		return f
	}
	f.siteAnswers = f.siteAnswers || n.Answer.HasNeighbor()
	f.neighbor = n.network.neighbor()
	f.lacksNeighbor = f.neighbor.IsValid() && n.Answer.LacksNeighbor()
	if len(f.elsewhere) == 0 && f.others.served == 0 { // Only the first nodes search other VLANs.
		f.elsewhere = n.network.elsewhere
	}
	return f
}

// checkOffers also compares the offers with a layer2 network's subnet, or with those to the other nodes.
func (n networkNode) checkOffers() Result {
	r := n.serverFacts().judge()
	if r.Verdict != OK {
		return n.network.weigh(r)
	}
	if l, isLayer2 := n.pod.layout.(layer2); isLayer2 && l.lookAtScope(n.pod).hasFailed() {
		return l.lookAtScope(n.pod)
	}
	if offers := offersOf(n.servers()); !sharesServerOrSubnet(offers, n.network.usual) {
		const remedy = "unless each rack has its own routed subnet, check that the node's switch port is on the same VLAN as those of the other nodes"
		return warning(podevent.DHCPServersDiffer, "%s, but on most nodes %s", evidence.DescribeOffers(offers), evidence.DescribeOffers(n.network.usual)).advise(remedy)
	}
	return r
}

// checkSilence weighs the finding about a node that no server answers. It is an outage only if a workload lacks a lease, or if
// other nodes fare better.
func (n networkNode) checkSilence() Result {
	f := n.serverFacts()
	r := f.judge()
	mayHaveNoServer := n.network.hasStaticRanges() && f.leaseNode == ""
	switch {
	case n.network.unleased > 0:
		return n.network.weigh(r)
	case !r.hasFailed(), f.others.served > 0, f.lacksNeighbor && !f.siteAnswers && f.others.connected > 0:
		return r
	case mayHaveNoServer && n.network.isLayer2(), f.siteAnswers && (mayHaveNoServer || n.network.Gateway.IsValid()):
		r.Verdict = Warning
		return r
	case n.network.isLayer2(), f.lacksNeighbor, f.ignoresHolder:
		return n.network.weigh(r)
	case !f.siteAnswers && f.neighbor.IsValid() && n.Answer.Network == nil:
		return olderDaemon().Result
	case n.found().NeighborError != "":
		return cannotSend(n.found().NeighborError).Result
	case mayHaveNoServer, f.others.holder != nil:
		return unknown("not checked: no DHCP server answers unknown clients, and the node knows no other host on the VLAN").advise(nameAHost)
	}
	return n.network.weigh(r).advise("if the server ignores unknown clients, name a host on the VLAN with --gateway")
}

func (c *comparedNetwork) ignoresHolder() bool {
	return missesInform(c.Conf, c.silentServer) && c.holder == nil
}

// weigh gives a failure of the DHCP server the impact that it has in the traces of the network's workloads.
func (c *comparedNetwork) weigh(r Result) Result {
	switch {
	case !r.hasFailed():
		return r
	case c.unleased == 0:
		return r.withImpact(finding.AtRisk)
	}
	return r.alsoSeen("the network has %s without a lease, which status lists", plaintext.Count(c.unleased, "workload"))
}

// usualServers returns the offers of the set of servers that has answered the most nodes.
func usualServers(nodes []CheckedNode) (usual []evidence.Server) {
	counts := map[string]int{}
	most := 0
	for _, node := range nodes {
		offers := offersOf(node.servers())
		key := fmt.Sprint(serverAddresses(offers))
		counts[key]++
		if len(offers) > 0 && counts[key] > most {
			most = counts[key]
			usual = offers
		}
	}
	return usual
}

// sharesServerOrSubnet reports whether two nodes seem to be on one VLAN. One server can have several subnets there.
func sharesServerOrSubnet(these, those []evidence.Server) bool {
	return slices.ContainsFunc(these, func(a evidence.Server) bool {
		return slices.ContainsFunc(those, func(b evidence.Server) bool { return a.Address == b.Address || a.Offer.Masked() == b.Offer.Masked() })
	})
}
