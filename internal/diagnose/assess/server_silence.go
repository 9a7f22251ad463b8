// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// explainMissingOffer says how the node knows that a server runs, and why that server may make no offer.
func (f serverFacts) explainMissingOffer() (seen string, causes []finding.Candidate) {
	if router, isRelayed := f.relay(); isRelayed {
		// OVN drops an offer with another server identifier, which looks the same as none.
		scope := finding.Candidate{Name: "wrong-scope", Text: "the DHCP server has no fitting scope for the network", Remedy: f.checkScope()}
		return fmt.Sprintf("DHCP server %s answers through the relay, but no offer arrives", router.Server), []finding.Candidate{f.noAddress(), scope}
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

// explainSilence narrows down why no server answers. What nodes see now counts for more than history, and that for more than a
// server on another VLAN, which most sites have.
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
	router, _ := f.relay()
	server := finding.Candidate{Name: finding.ServerDown.Name, Text: "the DHCP server is down, or its replies don't reach the relay", Remedy: checkRelayedServer(router)}
	switch {
	case f.others.served > 0:
		return f.silentAlthough(f.servedElsewhere(), finding.Tunnel)
	case f.siteAnswers && (f.client.wasServed || f.leaseNode != ""):
		return f.withHistory(f.silentAlthough("the router's next hop answers", server))
	case f.siteAnswers:
		return f.silent(server, f.noAddress())
	}
	return f.withHistory(f.silent(server, f.noAddress(), wayToRelayedServer))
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
