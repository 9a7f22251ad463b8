// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// vlan names the VLAN of a localnet network, or that of a layer2 network's uplink.
func (n *Network) vlan() string { return vlanName(n.Conf.PhysicalNetworkName, n.Conf.VLANID) }

func vlanName(physicalNetwork string, vlan int) string {
	if vlan == 0 {
		return fmt.Sprintf("physical network %s, untagged", physicalNetwork)
	}
	return fmt.Sprintf("physical network %s, VLAN %d", physicalNetwork, vlan)
}

// addVLAN is the remedy for a node that gets no reply, although others do.
func (n *Network) addVLAN() string {
	if n.Conf.VLANID == 0 {
		return "check the native VLAN of the node's switch port, and that the bridge has the right uplink"
	}
	return fmt.Sprintf("add VLAN %d to the node's switch port, and check that the bridge has the right uplink", n.Conf.VLANID)
}

// checkServers checks the DHCP servers of a localnet network.
func (d *diagnosis) checkServers(node Node) Finding {
	switch a := node.Answer; {
	case a.MappingError != "":
		return noMapping()
	case a.Servers.Error != "":
		return cannotSend(a.Servers.Error)
	case len(node.servers()) == 0:
		return d.checkSilence(node)
	}
	offers := offersOf(node.servers())
	value := addresses(serverAddresses(node.servers()))
	switch {
	case len(offers) == 0:
		return withoutOffer(value)
	case slices.ContainsFunc(offers, func(s trace.Server) bool { return s.Offer.Masked() != offers[0].Offer.Masked() }):
		return result(trace.Failed, value, "find the server that doesn't belong there by its address, and take it off the network",
			"DHCP servers with different subnets answer: %s", describeOffers(offers))
	case !sharesServerOrSubnet(offers, d.usual):
		return result(trace.Warning, value, "unless the site routes to each rack, check that the node's switch port is on the same VLAN as those of the other nodes",
			"%s, but on most nodes %s", describeOffers(offers), describeOffers(d.usual))
	case len(offers) > 1:
		return result(trace.Warning, value, "check that their address ranges don't overlap, or that they share their leases",
			"%d DHCP servers answer: %s", len(offers), describeOffers(offers))
	}
	return result(trace.OK, value, "", "%s", describeOffers(offers))
}

// checkSilence explains why no DHCP server has answered a node of a localnet network.
func (d *diagnosis) checkSilence(node Node) Finding {
	connected := len(node.neighbors()) > 0
	causes := node.site().Causes
	mayLackVLAN := len(causes) == 0 || slices.ContainsFunc(causes, func(c trace.Cause) bool { return c.Name == assess.SwitchPort.Name })
	switch {
	case node.site().Reason == podevent.SiteUnreachable && !mayLackVLAN:
		return result(trace.Skipped, "none", "", "not checked: the node doesn't reach the site")
	case d.served > 0 && connected:
		return result(trace.Failed, "none", "check DHCP snooping and the filters of the node's switch",
			"gateway %s answers, but no DHCP server does, although one answers on %s", d.neighbor(), count(d.served, "other node"))
	case d.served > 0:
		return result(trace.Failed, "none", d.addVLAN(), "no DHCP server answers on %s, although one answers on %s", d.vlan(), count(d.served, "other node"))
	case connected && !d.mayBeStaticOnly() && !d.Gateway.IsValid():
		return result(trace.Failed, "none", "check the DHCP server and its relay; if it ignores unknown clients, pass --gateway "+d.neighbor().String(),
			"the node has the VLAN, since gateway %s answers, but no DHCP server answers on any node, although pods have leases", d.neighbor())
	case connected:
		return result(trace.Warning, "none", "if the network has only static addresses, set ipam.ipv4 to static; nothing if its server ignores unknown clients; otherwise check the DHCP server and its relay",
			"the node has the VLAN, since gateway %s answers, but no DHCP server answers on any node", d.neighbor())
	case node.site().Passes > 0 && !d.neighbor().IsValid():
		return result(trace.Failed, "none", "check the DHCP server and its relay; if it ignores unknown clients, pass --gateway "+node.site().Peer.String(),
			"the node has the VLAN, since gateway %s answers, but no DHCP server answers on any checked node", node.site().Peer)
	case d.connected > 0 && node.Answer.Network == nil:
		return olderDaemon()
	case node.found().NeighborError != "":
		return cannotSend(node.found().NeighborError)
	case d.connected > 0:
		return result(trace.Failed, "none", d.addVLAN(), "gateway %s doesn't answer on %s, although it answers on %s", d.neighbor(), d.vlan(), count(d.connected, "other node"))
	case d.neighbor().IsValid():
		return result(trace.Failed, "none", d.checkVLAN(), "neither a DHCP server nor gateway %s answers on %s, on any checked node", d.neighbor(), d.vlan())
	case d.mayBeStaticOnly():
		return result(trace.Unknown, "none", "to check the VLAN, name a host on it with --gateway", "no DHCP server answers on any checked node, and the static ranges name no gateway")
	}
	return result(trace.Failed, "none", "check that the DHCP server and its relay serve this VLAN; if it ignores unknown clients, name a host on the VLAN with --gateway. Also "+d.checkVLAN(),
		"no DHCP server answers on %s, on any checked node", d.vlan())
}

// checkVLAN is the remedy for a VLAN on which no node gets a reply.
func (d *diagnosis) checkVLAN() string {
	return "check that the nodes' switch ports have the VLAN, and that there is no " + assess.MACFilter.Text + ". If its ID is wrong, " + d.ChangeNetwork("vlanID")
}

// checkGateway checks a network that has IPv4, but no DHCP server.
func (d *diagnosis) checkGateway(node Node) Finding {
	switch a := node.Answer; {
	case a.MappingError != "":
		return noMapping()
	case a.Network == nil, len(node.servers()) > 0: // it has looked for servers, and not for the gateway
		return olderDaemon()
	case !d.neighbor().IsValid():
		return result(trace.Unknown, "", "to check the VLAN, name a host on it with --gateway", "not checked: no static range of the network names a gateway")
	case len(node.neighbors()) > 0:
		return result(trace.OK, d.neighbor().String(), "", "%s answers ARP on %s", d.neighbor(), d.vlan())
	case a.Network.NeighborError != "":
		return cannotSend(a.Network.NeighborError)
	case d.connected > 0:
		return result(trace.Failed, "none", d.addVLAN(), "%s doesn't answer ARP on %s, although it answers on %s", d.neighbor(), d.vlan(), count(d.connected, "other node"))
	}
	return result(trace.Failed, "none", "check the gateway's address. Also "+d.checkVLAN(), "%s doesn't answer ARP on %s, on any checked node", d.neighbor(), d.vlan())
}

// checkRouters checks a network without IPv4.
func (d *diagnosis) checkRouters(node Node) Finding {
	switch a := node.Answer; {
	case a.MappingError != "":
		return noMapping()
	case a.Network == nil:
		return olderDaemon()
	case len(node.neighbors()) > 0:
		return result(trace.OK, addresses(node.neighbors()), "", "a router or DHCPv6 server answers: %s", addresses(node.neighbors()))
	case a.Network.NeighborError != "":
		return cannotSend(a.Network.NeighborError)
	case d.connected > 0:
		return result(trace.Failed, "none", d.addVLAN(), "no router or DHCPv6 server answers on %s, although one answers on %s", d.vlan(), count(d.connected, "other node"))
	case d.hasStaticRanges():
		return result(trace.Unknown, "none", "", "no router or DHCPv6 server answers on any checked node, so only static addresses can work")
	}
	return result(trace.Failed, "none", "check that a router advertises on the VLAN. Also "+d.checkVLAN(), "no router or DHCPv6 server answers on %s, on any checked node", d.vlan())
}

// checkNextHop checks the uplink's VLAN on a gateway node, which finds a fault on a standby before a failover does.
func (d *diagnosis) checkNextHop(node Node) Finding {
	switch a := node.Answer; {
	case !d.isGatewayNode(node.Name):
		return notGatewayNode()
	case a.MappingError != "":
		return noMapping()
	case a.Network == nil:
		return olderDaemon()
	case len(node.neighbors()) > 0:
		return result(trace.OK, d.neighbor().String(), "", "%s answers ARP on %s", d.neighbor(), d.vlan())
	case a.Network.NeighborError != "":
		return cannotSend(a.Network.NeighborError)
	case d.connected > 0:
		return result(trace.Failed, "none", d.addVLAN(), "%s doesn't answer ARP on %s, although it answers on %s", d.neighbor(), d.vlan(), count(d.connected, "other gateway node"))
	case d.served > 0:
		return result(trace.Unknown, "none", "to check the VLAN, name another host on it with --gateway",
			"%s answers no ARP probe on any checked node, but the DHCP server is reached through the active gateway node", d.neighbor())
	}
	return result(trace.Failed, "none", "check the addresses in ipam.relay. Also "+d.checkVLAN(), "%s doesn't answer ARP on %s, on any checked node", d.neighbor(), d.vlan())
}

// checkRelayedServer checks the DHCP server of a layer2 network.
func (d *diagnosis) checkRelayedServer(node Node) Finding {
	server := string(d.Conf.DHCP.Relay.Server)
	offers := offersOf(node.servers())
	switch a := node.Answer; {
	case d.lacksNodePort(node.Name):
		return result(trace.Skipped, "", "", "not checked: the node has had no pod on the network")
	case a.Servers.Error != "" && d.fromController() == nil:
		return result(trace.Unknown, "", "", "not checked, perhaps because the node has had no pod on the network: %s", a.Servers.Error)
	case a.Servers.Error != "":
		return result(trace.Failed, "", "check that ovn-controller is running on the node, and see its log", "the node can't send on the network: %s", a.Servers.Error)
	case len(offers) > 0 && d.OfferMismatch(offers[0]) != "":
		return result(trace.Failed, server, "correct the server's scope", "the server's offer %s", d.OfferMismatch(offers[0]))
	case len(offers) > 0:
		return result(trace.OK, server, "", "%s through the relay", describeOffers(offers))
	case len(node.servers()) > 0:
		return withoutOffer(server)
	case d.served > 0:
		return result(trace.Failed, "none", "check the tunnel between the node and the active gateway node; firewalls must allow UDP port 6081",
			"%s doesn't answer through the relay, although it answers on %s", server, count(d.served, "other node"))
	case d.mayBeStaticOnly():
		return result(trace.Warning, "none", "nothing if the network has only static addresses; otherwise check the server and what the site must provide",
			"%s doesn't answer through the relay, on any checked node", server)
	}
	return result(trace.Failed, "none", "look for the relayed requests in the server's log, and check what the site must provide; a server that ignores unknown clients looks the same",
		"%s doesn't answer through the relay, on any checked node", server)
}

func cannotSend(reason string) Finding {
	return result(trace.Failed, "", "check that ovs-vswitchd is running on the node, and see the node daemon's log", "the node can't send on the VLAN: %s", reason)
}

func withoutOffer(servers string) Finding {
	return result(trace.Warning, servers, "nothing if it serves only known clients; otherwise check that its scope has free addresses, of which this check may hold as many as --parallel",
		"%s answers, but offers no address to an unknown client", servers)
}

// usualServers returns the offers of the set of servers that has answered the most nodes.
func usualServers(nodes []Node) (usual []trace.Server) {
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
func sharesServerOrSubnet(these, those []trace.Server) bool {
	return slices.ContainsFunc(these, func(a trace.Server) bool {
		return slices.ContainsFunc(those, func(b trace.Server) bool { return a.Address == b.Address || a.Offer.Masked() == b.Offer.Masked() })
	})
}

func offersOf(servers []trace.Server) []trace.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s trace.Server) bool { return !s.Offer.IsValid() })
}

func serverAddresses(servers []trace.Server) (all []netip.Addr) {
	for _, s := range servers {
		all = append(all, s.Address)
	}
	return all
}

func describeOffers(offers []trace.Server) string {
	var parts []string
	for _, s := range offers {
		parts = append(parts, fmt.Sprintf("%s offers an address in %s", s.Address, s.Offer.Masked()))
	}
	return firstFew(parts, 4)
}

func addresses(all []netip.Addr) string {
	var parts []string
	for _, a := range all {
		parts = append(parts, a.String())
	}
	return firstFew(slices.Compact(parts), 2)
}
