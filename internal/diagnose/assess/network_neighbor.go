// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	nameAHost       = "to check the VLAN, name a host on it with --gateway"
	nameAnotherHost = "to check the VLAN, name another host on it with --gateway"
)

// checkNeighbor checks a VLAN on which the node asks no DHCPv4 server. On a layer2 network, that finds a fault on a standby gateway
// node before a failover does.
func (n networkNode) checkNeighbor() NetworkCheck {
	network := n.network
	found, why := n.onVLAN()
	switch {
	case found == nil:
		return why
	case network.StaticOnly && !network.isLayer2() && len(n.servers()) > 0: // It has looked for servers, and not for the gateway.
		return olderDaemon()
	case network.IPv6Only && len(found.Neighbors) > 0:
		return ok("a router or DHCPv6 server answers: %s", describeHosts(found.Neighbors)).showing(describeHosts(found.Neighbors))
	case !network.IPv6Only && !network.neighbor().IsValid():
		return withoutGateway(n.site().Peer, n.site().Passes).showing("")
	case len(found.Neighbors) > 0:
		return ok("%s answers ARP on %s", network.neighbor(), network.vlan()).showing(network.neighbor().String())
	case found.NeighborError != "":
		return cannotSend(found.NeighborError)
	case n.hasOwnFault():
		return notReachingSite()
	}
	return n.explainSilentNeighbor().showing("none")
}

// withoutGateway is the result for a network that names no host to ask. The node may still have measured the unicast MTU,
// with a peer that it knows from elsewhere.
func withoutGateway(peer netip.Addr, passes int) Result {
	r := unknown("not checked: no static range of the network names a gateway").advise(nameAHost)
	if !peer.IsValid() || passes == 0 {
		return r
	}
	return r.alsoSeen("the unicast MTU was measured with %s, which the node knows on this VLAN", peer)
}

func (n networkNode) explainSilentNeighbor() Result {
	network := n.network
	silence := fmt.Sprintf("%s doesn't answer ARP on %s", network.neighbor(), network.vlan())
	checkHost := "check that host, and its address in the network's settings"
	if network.Gateway.IsValid() {
		checkHost = "check that host, and its address in --gateway"
	}
	if network.IPv6Only {
		silence = "no router or DHCPv6 server answers on " + network.vlan()
		checkHost = "check that a router advertises on the VLAN"
	}
	switch {
	case n.pod.siteAnswers():
		return warning(podevent.HostSilent, "%s, but the physical network answers the node's other test", silence).advise("nothing if it ignores the node's probes; otherwise " + checkHost)
	case network.connected > 0:
		r := failed(podevent.SiteUnreachable, "%s, although there is an answer on %s", silence, plaintext.Count(network.connected, "other node"))
		return r.causedBy(missingVLAN(network.Conf.VLANID), finding.MACFilter)
	case network.IPv6Only && network.hasStaticRanges():
		return unknown("no router or DHCPv6 server answers on any checked node, so only static addresses can work")
	case network.isLayer2() && network.served > 0:
		return unknown("%s answers no ARP probe on any checked node, but the DHCP server is reached through the active gateway node", network.neighbor()).advise(nameAnotherHost)
	}
	r := failed(podevent.NextHopSilent, "%s, on any checked node", silence).causedBy(finding.Candidate{Name: finding.HostDown.Name, Text: "that host is down, or has another address", Remedy: checkHost}, noVLAN)
	return r.withImpact(finding.AtRisk)
}

// hasOwnFault reports whether the check of the uplink or of unicast says better why nothing answers the node than a comparison
// with the other nodes does.
func (n networkNode) hasOwnFault() bool {
	site := n.site()
	mayLackVLAN := slices.ContainsFunc(site.Causes, func(c finding.Candidate) bool { return c.Name == finding.SwitchPort.Name })
	isComparisonBetter := mayLackVLAN && n.network.served+n.network.connected > 0
	return n.checkUplink().Reason == podevent.SiteUnreachable || site.Reason == podevent.SiteUnreachable && !isComparisonBetter
}

func notReachingSite() NetworkCheck {
	return skipped("not checked: the node doesn't reach the physical network").showing("none")
}

func cannotSend(reason string) NetworkCheck {
	const remedy = "check that ovs-vswitchd is running on the node and has set up the bridge; see its log, and the node daemon's"
	return failed(podevent.OpenVSwitchUnavailable, "the node can't send on the VLAN: %s", reason).advise(remedy).showing("")
}
