// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// This file has the only rule about why a client behind OVN's relay gets no offer. From the client's node, all causes look alike.
// So the rule begins with all of them, and leaves out those that the evidence contradicts.

// relayFacts is the evidence about a client that gets no offer through OVN's relay.
type relayFacts struct {
	router topology.Router
	// answersNode says that the server's replies to other requests reach the client's node now, and offersNode that one is an offer.
	answersNode, offersNode bool
	// mayHaveReturned says that the server is not known to have run when the client last asked.
	mayHaveReturned bool
	// answersOthers says that its replies reach other nodes now.
	answersOthers bool
	// reachesSite says that packets get from the node through the gateway node.
	reachesSite bool
	// subnetHadLeases and networkHadLeases are history. They show that the settings were right, but not that they still are.
	subnetHadLeases, networkHadLeases bool
	// noAddress is that cause in the words that fit the client.
	noAddress finding.Candidate
}

// relayFacts selects the facts that matter behind OVN's relay.
func (f serverFacts) relayFacts() relayFacts {
	router := f.conf.Router
	r := relayFacts{
		router: router, offersNode: len(offersOf(f.answers)) > 0, answersNode: len(f.answers) > 0 || f.holdersServer.IsValid(),
		mayHaveReturned: f.mayHaveReturned, answersOthers: f.others.served > 0, reachesSite: f.siteAnswers || f.atGateway.hasRequest,
		noAddress: f.noAddress(),
	}
	r.subnetHadLeases = f.hasLeases || r.offersNode || f.client.wasServed // The controller names only a former address of the same subnet.
	r.networkHadLeases = r.subnetHadLeases || f.leaseNode != ""
	if !router.Layer3.IsValid() { // All nodes have the same subnet.
		r.subnetHadLeases = r.networkHadLeases || f.others.offered.IsValid()
	}
	return r
}

// causes returns the faults that fit the evidence, the likeliest first. The server's log tells them apart, as their remedies say.
// A fault that history makes unlikely is no cause of its own, but the text of a related cause still covers it.
func (r relayFacts) causes() (causes []finding.Candidate) {
	isSilent := !r.answersNode
	// On layer2 the server can't tell the nodes apart, so it can't be why one node hears nothing while others do.
	isOnlyThisNode := isSilent && r.answersOthers && !r.router.Layer3.IsValid()
	mayBeServer := !isOnlyThisNode || r.reachesSite
	for _, c := range []struct {
		fits  bool
		cause finding.Candidate
	}{
		{isSilent && !r.answersOthers, r.serverDown()},
		{r.mayHaveReturned, serverWasDown},
		{mayBeServer && !r.subnetHadLeases, r.missingScope()},
		{mayBeServer && isSilent && !r.subnetHadLeases && (r.answersOthers || !r.networkHadLeases), r.missingRoute()},
		{isSilent && !r.reachesSite, r.brokenWay()},
		{mayBeServer && (r.answersNode || r.subnetHadLeases), r.withoutAddress()},
		{mayBeServer, r.droppedReply()},
	} {
		if c.fits {
			causes = append(causes, c.cause)
		}
	}
	return causes
}

func (r relayFacts) serverDown() finding.Candidate {
	return finding.Candidate{Name: finding.ServerDown.Name, Text: "the DHCP server is down, or is cut off from the relay, or ipam.relay.server is wrong", Remedy: checkRelayedServer(r.router)}
}

var serverWasDown = finding.Candidate{
	Name: finding.ServerDown.Name, Text: "the DHCP server was down or cut off, and has just returned", Remedy: "wait for the container runtime's next attempt",
}

func checkRelayedServer(r topology.Router) string {
	return fmt.Sprintf("look for requests from relay %s in the server's log; if there are none, check that the server is running, its address (ipam.relay.server), and the way to its UDP port 67", r.Gateway.Addr())
}

func (r relayFacts) missingScope() finding.Candidate {
	whose := "network's"
	if r.router.Layer3.IsValid() {
		whose = "node's"
	}
	text := fmt.Sprintf("the DHCP server has no scope for the %s subnet, %s", whose, r.router.Subnet())
	if !r.answersNode { // Then withoutAddress is not listed.
		text += ", or no address there for this client"
	}
	return finding.Candidate{Name: "wrong-scope", Text: text, Remedy: "if the server logs the requests but no offer, " + checkRelayedScope(r.router)}
}

func checkRelayedScope(r topology.Router) string {
	check := fmt.Sprintf("check that it has a scope for %s with free addresses", r.Subnet())
	if r.Layer3.IsValid() {
		check += ", or correct that subnet in ipam.relay.nodeSubnets"
	}
	return check
}

func (r relayFacts) withoutAddress() finding.Candidate {
	cause := r.noAddress
	if r.subnetHadLeases && !r.offersNode {
		cause.Text += " (or the subnet's scope has been removed)"
	}
	return cause
}

func (r relayFacts) missingRoute() finding.Candidate {
	return finding.Candidate{
		Name:   finding.ReturnRoute.Name,
		Text:   fmt.Sprintf("the physical network has no route back to %s", r.router.Subnet()),
		Remedy: fmt.Sprintf("if the server logs offers, check that your gateway routes all of %s to %s", r.router.Routed(), r.router.Uplink.Addr()),
	}
}

func (r relayFacts) brokenWay() finding.Candidate {
	if r.answersOthers {
		return finding.Tunnel
	}
	return finding.Candidate{
		Name:   finding.Tunnel.Name,
		Text:   "the tunnel to the active gateway node is broken, or that node doesn't reach the physical network",
		Remedy: finding.Tunnel.Remedy + "; then " + finding.GatewayUplink.Remedy,
	}
}

// droppedReply stands for all causes of whyRelayDrops, as long as no gateway node has seen the reply.
func (r relayFacts) droppedReply() finding.Candidate {
	why := fmt.Sprintf("a shared network or a reservation gives an address outside %s", r.router.Subnet())
	if !r.offersNode {
		why = fmt.Sprintf("their source address or server identifier isn't %s, or because %s", r.router.Server, why)
	}
	return finding.Candidate{
		Name: droppedReplyName,
		Text: "OVN's relay drops the offers, because " + why,
		Remedy: fmt.Sprintf("if the server logs offers, check that they are for %s, and have %s as source address and server identifier; trace names a dropped offer if it sees one on the gateway node",
			r.router.Subnet(), r.router.Server),
	}
}
