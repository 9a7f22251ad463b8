// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NetworkFacts is what is known about a network before its nodes are asked.
type NetworkFacts struct {
	// Evidence has the NAD and the controller's answer. Its Question is the one for the controller.
	evidence.Evidence
	// Source names the object that Conf is from.
	Source string
	Conf   *podnet.NetConf
	// Gateway is a host on the VLAN that the user has named; the zero Addr for none.
	Gateway netip.Addr
	// Daemons is the zero value if nothing is known about their pods.
	Daemons Daemons
}

// CheckedNode is a node to check, and its answer.
type CheckedNode struct {
	// Name is the node's name. For a daemon that is asked by its socket, it is the socket until the daemon has answered.
	Name string
	// Daemon is the daemon's pod or socket; "" if the node has no daemon.
	Daemon string
	// Container is the one that runs the daemon in that pod.
	Container string
	// Required says that the user has named the node, so it must have the network.
	Required bool
	// ControlPlane says that a taint keeps workloads off the node, because it is part of the control plane.
	ControlPlane bool
	// ZoneProblem says what is wrong with the controller of the node's own zone; "" for nothing.
	ZoneProblem string
	// MisplacedPlugin is nil if nothing speaks against the directory into which the daemon's pod installs the plugin.
	MisplacedPlugin *MisplacedPlugin
	// Answer is nil if the daemon was not asked or has not answered. Err says why.
	Answer *evidence.Node
	Err    error
}

// Rejected reports whether the controller rejects the network, or serves another type.
// No frame is sent for such a network, since its NAD may name a VLAN that its pods would never reach.
func (n *NetworkFacts) Rejected() bool {
	return n.Controller != nil && len(n.Controller.NADProblems) > 0 || otherType(n.Evidence) != ""
}

// vlan names the VLAN of a localnet network, or that of a layer2 network's uplink.
func (n *NetworkFacts) vlan() string {
	return evidence.SegmentName(n.Conf.PhysicalNetworkName, n.Conf.VLANID)
}

func (n *NetworkFacts) isOverlay() bool { return n.Overlay != nil }

func (n *NetworkFacts) isGatewayNode(node string) bool {
	return n.isOverlay() && slices.Contains(n.Conf.DHCP.Relay.Nodes, node)
}

// fromController returns the controller's description of the network; nil if it has given none.
func (n *NetworkFacts) fromController() *evidence.ControllerNetwork {
	if n.Controller == nil {
		return nil
	}
	return n.Controller.Network
}

func (n *NetworkFacts) hasStaticRanges() bool {
	return n.fromController() != nil && n.fromController().Static
}

func (n *NetworkFacts) hasWorkloadsOn(node string) bool {
	return n.fromController() != nil && slices.Contains(n.fromController().WorkloadNodes, node)
}

// confOn returns the configuration with the subnet that the controller gives a node of a layer3 network, by all NADs and leases.
func (n *NetworkFacts) confOn(node string) *podnet.NetConf {
	network := n.fromController()
	if n.Conf.Topology != podnet.TopologyLayer3 || network == nil || network.NodeSubnets == nil {
		return n.Conf
	}
	return topology.WithNodeSubnets(n.Conf, map[string]netip.Prefix{node: network.NodeSubnets[node]})
}

// lacksNodePort reports whether a node is known to have no port of its own on an overlay.
func (n *NetworkFacts) lacksNodePort(node string) bool {
	if n.Conf.Topology == podnet.TopologyLayer3 {
		return !topology.NodeSubnet(n.confOn(node), node).IsValid()
	}
	return n.isOverlay() && n.fromController() != nil && !slices.Contains(n.fromController().NodePorts, node)
}

// neighbor returns the host on the VLAN that nodes send an ARP probe to; the zero Addr for none.
func (n *NetworkFacts) neighbor() netip.Addr {
	switch {
	case n.Gateway.IsValid():
		return n.Gateway
	case n.isOverlay():
		return n.Overlay.Hop
	case n.fromController() != nil:
		return n.fromController().Gateway
	}
	return netip.Addr{}
}

// QuestionFor returns the question for a node.
func (n *NetworkFacts) QuestionFor(node string) evidence.Question {
	q := n.Question
	q.Network = &evidence.NetworkQuestion{Name: n.Conf.Name, NoNodePort: n.lacksNodePort(node), Neighbor: n.neighbor(), MTU: n.Conf.MTU}
	if n.isGatewayNode(node) {
		q.PhysicalNetwork = n.Conf.PhysicalNetworkName
		q.VLAN = n.Conf.VLANID
	}
	return q
}

// servers returns the DHCP servers that have answered the node.
func (n CheckedNode) servers() []evidence.Server {
	if n.Answer == nil {
		return nil
	}
	return n.Answer.Servers.Servers
}

func (n CheckedNode) hasOffer() bool { return len(offersOf(n.servers())) > 0 }

// found returns the part of the node's answer that is about the whole network; the zero value if there is none.
func (n CheckedNode) found() evidence.NodeNetwork {
	if n.Answer == nil || n.Answer.Network == nil {
		return evidence.NodeNetwork{}
	}
	return *n.Answer.Network
}

// neighbors returns the other hosts that have answered the node.
func (n CheckedNode) neighbors() []netip.Addr { return n.found().Neighbors }

// site returns the result of the node's test of the way to the site; the zero value if there is none.
func (n CheckedNode) site() evidence.Reachability {
	if n.Answer == nil || n.Answer.Reachability == nil {
		return evidence.Reachability{}
	}
	return *n.Answer.Reachability
}

// Surveys returns the answers of the nodes that were asked to look for the DHCP server.
func (n *NetworkFacts) Surveys(nodes []CheckedNode) (answers []*evidence.Node) {
	for _, node := range nodes {
		if node.Answer != nil && !n.lacksNodePort(node.Name) {
			answers = append(answers, node.Answer)
		}
	}
	return answers
}

// LeftOut returns the nodes that have asked in vain for a reply that another node has got.
func (n *NetworkFacts) LeftOut(nodes []CheckedNode) (out []*CheckedNode) {
	serverReplies := slices.ContainsFunc(nodes, func(node CheckedNode) bool { return len(node.servers()) > 0 })
	serverOffers := slices.ContainsFunc(nodes, CheckedNode.hasOffer)
	neighborReplies := slices.ContainsFunc(nodes, func(node CheckedNode) bool { return len(node.neighbors()) > 0 })
	for i, node := range nodes {
		if node.Answer == nil || node.Answer.IsTraceOff() || node.Answer.VSwitchError != "" {
			continue
		}
		onVLAN := node.Answer.Bridge != ""
		hasSurveyed := onVLAN
		if n.isOverlay() {
			hasSurveyed = !n.lacksNodePort(node.Name)
		}
		lacksServer := hasSurveyed && len(node.servers()) == 0
		lacksNeighbor := onVLAN && len(node.neighbors()) == 0 && (n.isOverlay() || lacksServer)
		lacksOffer := hasSurveyed && !node.hasOffer()
		if serverReplies && lacksServer || serverOffers && lacksOffer || neighborReplies && lacksNeighbor {
			out = append(out, &nodes[i])
		}
	}
	return out
}

// NetworkTrace is the result of checking a network on its nodes.
type NetworkTrace struct {
	// Location says where the network is at the site.
	Location string
	// Whole has the checks that are about no single node.
	Whole   []NetworkCheck
	Columns []NetworkColumn
	Nodes   []NodeTrace
}

// NodeTrace has the checks of one node.
type NodeTrace struct {
	Name string
	// Verdict is the worst one of the checks, or Skipped for a node that isn't meant to have the network.
	Verdict Verdict
	// TurnedOff names the observer without which the node was not checked, unless something has failed there anyway.
	TurnedOff observer.Name
	Checks    []NetworkCheck
}

// NetworkCheck is the result of one check. Its remedies never name the node, so that nodes with one fault form one group.
type NetworkCheck struct {
	Result
	// Value is what a table shows, such as the bridge or the MTU.
	Value string
	// IsConsequence says that an earlier check of the node has found the same fault.
	IsConsequence bool
}

// IsAboutSite reports whether the check depends on what Needs lists.
func (c NetworkCheck) IsAboutSite() bool {
	return c.TurnedOff == "" && (c.Place == finding.PlaceServer || c.Place == finding.PlaceHop)
}

// Topic names what was checked, for people. The check of the uplink's MTU also finds one that is missing or has no link.
func (c NetworkCheck) Topic() string {
	if c.Place == finding.PlaceUplink && c.Reason == podevent.SiteUnreachable {
		return "uplink"
	}
	return c.Place
}

func (r Result) showing(value string) NetworkCheck { return NetworkCheck{Result: r, Value: value} }

// NetworkColumn is a check that each node gets.
type NetworkColumn struct {
	Place, Heading string
	run            func(networkNode) NetworkCheck
}

func (n *NetworkFacts) columns() []NetworkColumn {
	mapping := NetworkColumn{finding.PlaceMapping, "BRIDGE", networkNode.checkMapping}
	server := NetworkColumn{finding.PlaceServer, "DHCP SERVER", networkNode.checkServers}
	uplink := NetworkColumn{finding.PlaceUplink, "UPLINK MTU", networkNode.checkUplink}
	site := NetworkColumn{finding.PlaceUnicast, "UNICAST MTU", networkNode.checkSite}
	ports := NetworkColumn{finding.PlacePortLimit, "PORTS", networkNode.checkPorts}
	switch {
	case n.isOverlay():
		return []NetworkColumn{mapping, {finding.PlaceHop, "NEXT HOP", networkNode.checkNeighbor}, uplink, server, {finding.PlaceTunnel, "TUNNEL MTU", networkNode.checkTunnel}, ports}
	case n.IPv6Only:
		return []NetworkColumn{mapping, {finding.PlaceRouter, "IPV6 ROUTER", networkNode.checkNeighbor}, uplink, ports, site}
	case n.StaticOnly:
		return []NetworkColumn{mapping, {finding.PlaceGateway, "GATEWAY", networkNode.checkNeighbor}, uplink, ports, site}
	}
	return []NetworkColumn{mapping, server, uplink, ports, site}
}

// comparedNetwork holds a network, and what all nodes together have found. Silence on one node means little by itself.
type comparedNetwork struct {
	*NetworkFacts
	nodesSummary
	// whole stands in for a pod, so that the rules of "trace pod" apply.
	whole *attachment
	// reaching has, for each host that nodes have asked, the node on which it has answered the largest packets.
	reaching map[netip.Addr]CheckedNode
	// leaseNode is a node on which a workload has a lease on the network, or "".
	leaseNode string
	// silent counts the nodes that each of these hosts doesn't answer.
	silent map[netip.Addr]int
	// unleased is the sum of NodeNetwork.Unleased.
	unleased int
	// silentServer is a server that has not answered a pod to which it has given a lease, on a node that is not cut off.
	silentServer netip.Addr
	// movedFrom is that of any node.
	movedFrom *uplink.Settings
	// usual is the answer of the servers that most nodes have got an offer from.
	usual []evidence.Server
	// elsewhere has the servers that one node has found on other VLANs.
	elsewhere map[int]evidence.Servers
}

// TraceNetwork draws the conclusions from the nodes' answers.
func TraceNetwork(now time.Time, network *NetworkFacts, nodes []CheckedNode) NetworkTrace {
	c := compareNodes(now, network, nodes)
	t := NetworkTrace{Location: network.vlan(), Whole: c.checkWhole(nodes), Columns: network.columns()}
	if network.isOverlay() {
		t.Location = network.Conf.Topology + ", with its uplink on " + t.Location
	}
	for _, node := range nodes {
		t.Nodes = append(t.Nodes, c.on(node).trace())
	}
	slices.SortStableFunc(t.Nodes, func(a, b NodeTrace) int { return cmp.Compare(a.Name, b.Name) })
	return t
}

// Findings returns the conclusion, in the order of SortFindings.
func (t NetworkTrace) Findings() []finding.Finding {
	checks := slices.Clone(t.Whole)
	for _, node := range t.Nodes {
		checks = append(checks, node.Checks...)
	}
	findings := []finding.Finding{}
	for _, c := range checks {
		if c.isFinding() && !c.IsConsequence {
			findings = append(findings, c.Finding)
		}
	}
	SortFindings(findings)
	return findings
}

func compareNodes(now time.Time, network *NetworkFacts, nodes []CheckedNode) *comparedNetwork {
	c := &comparedNetwork{NetworkFacts: network, whole: attachmentOf(now, network.Evidence), usual: usualServers(nodes), reaching: map[netip.Addr]CheckedNode{}}
	c.silent = map[netip.Addr]int{}
	c.whole.conf = network.Conf
	c.whole.daemons = &network.Daemons
	for _, node := range nodes {
		if node.Answer == nil || node.Answer.IsTraceOff() || nodeDaemonWith(node.Answer.Dependencies).mayCause(podevent.SiteUnreachable) {
			continue
		}
		c.add(node.Answer, !c.lacksNodePort(node.Name))
		if site := node.site(); site.Peer.Is4() && site.Passes > c.reaching[site.Peer].site().Passes {
			c.reaching[site.Peer] = node
		}
		if node.site().Silent {
			c.silent[node.site().Peer]++
		}
		c.unleased += node.found().Unleased
		if node.found().HasLeases {
			c.leaseNode = cmp.Or(c.leaseNode, node.Name)
		}
		if reply := node.Answer.LeaseHolder; reply != nil && node.site().Reason != podevent.SiteUnreachable {
			c.silentServer = cmp.Or(c.silentServer, reply.SilentServer)
		}
		c.movedFrom = cmp.Or(c.movedFrom, node.Answer.MovedFrom)
		if len(c.elsewhere) == 0 {
			c.elsewhere = node.Answer.Elsewhere
		}
	}
	return c
}

func (c *comparedNetwork) checkWhole(nodes []CheckedNode) []NetworkCheck {
	a := c.whole
	checks := []NetworkCheck{a.placed(finding.PlaceNetwork, c.withNodeSubnets(checkNetwork(a)).showing("")), a.placed(finding.PlaceController, c.checkController().showing(""))}
	if c.Rejected() && checks[0].hasFailed() { // No workload can start on it.
		checks[0].Impact = finding.Outage
	}
	if r, isUnchecked := a.uncheckedSouthbound(); isUnchecked {
		checks = append(checks, a.placed(finding.PlaceSouthbound, r.showing("")))
	}
	if c.Controller != nil && len(c.Controller.NADProblems) > 0 && len(c.Controller.Dependencies.Only(dependency.Node).Failing()) > 0 {
		checks[0].setUnknown("the controller can't judge it now")
	}
	if !c.isOverlay() || c.Rejected() || a.controller().mayCause(podevent.NoGatewayNode) {
		return checks
	}
	checks = append(checks, a.placed(finding.PlaceGatewayNode, checkGatewayNodes(c.Evidence).showing("")))
	if c.Conf.Topology == podnet.TopologyLayer2 && !slices.ContainsFunc(nodes, func(node CheckedNode) bool { return !c.lacksNodePort(node.Name) }) {
		r := unknown("not checked: a node can only ask the server once it has had a pod on the network").advise("start a pod on the network, and run this check again")
		checks = append(checks, a.placed(finding.PlaceServer, r.showing("")))
	}
	return checks
}

// withNodeSubnets adds the mistakes in ipam.relay.nodeSubnets to the result of checkNetwork, unless that has a fault.
func (c *comparedNetwork) withNodeSubnets(r Result) Result {
	network := c.fromController()
	if r.Verdict != OK || network == nil {
		return r
	}
	unknown := fmt.Sprintf("ipam.relay.nodeSubnets names %s, but the cluster has no such node", plaintext.FirstFew(network.UnknownNodes, 10))
	if len(network.SubnetProblems) > 0 {
		r = failed(c.whole.worstReason(network.SubnetProblems), "NetworkAttachmentDefinition %s: %s", podnet.NADName(c.NADKey), list(network.SubnetProblems))
		if len(network.UnknownNodes) > 0 {
			r = r.alsoSeen("%s", unknown)
		}
		return r.advise(c.whole.changeNetwork("ipam.relay.nodeSubnets"))
	}
	if len(network.UnknownNodes) == 0 {
		return r
	}
	return warning(podevent.CheckWarned, "%s", unknown).advise("if a name is misspelled, or its node is gone for good, " + c.whole.changeNetwork("ipam.relay.nodeSubnets"))
}

func (c *comparedNetwork) checkController() Result {
	daemon := c.whole.controller()
	switch answer := c.Controller; {
	case len(daemon.dependencies.Failing()) > 0:
		return daemon.failure(daemon.dependencies.Failing())
	case answer == nil && !c.Daemons.HasZones && !c.Daemons.MayControl(""):
		return checkController(c.whole)
	case answer == nil:
		return unknown("it does not answer, so whether it accepts the network is not known: %s", describeSilence(c.ControllerError))
	case answer.NorthboundError != "":
		r := checkNorthbound(c.whole)
		r.Observations[0].Text = finding.PlaceNorthbound + ": " + r.Observations[0].Text
		return r
	case answer.Busy:
		return unknown("it is busy, so whether it accepts the network is not known")
	}
	return checkController(c.whole)
}

// placed completes the result of a check at a place. Without a pod, its subject is never a workload.
func (a *attachment) placed(place string, c NetworkCheck) NetworkCheck {
	c.Place = place
	c.Result = a.complete(Results{c.Result})[0]
	if c.hasFailed() && finding.RowOf(c.Reason).Has(finding.BlocksStarts) {
		c.Impact = finding.Outage
	}
	switch {
	case a.node == "":
		c.Subject = a.subject(finding.Network)
	case c.Subject.Kind != finding.Node:
		c.Subject = a.subject(finding.Segment)
	}
	return c
}

// CompareVerdicts orders verdicts, the worst first.
func CompareVerdicts(a, b Verdict) int {
	worstFirst := []Verdict{Failed, Warning, Unknown, Pending, OK, Skipped}
	return slices.Index(worstFirst, a) - slices.Index(worstFirst, b)
}
