// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// networkNode is one node in the check of a network.
type networkNode struct {
	CheckedNode
	network *comparedNetwork
	// pod stands in for a pod on the node, so that the rules of "trace pod" apply.
	pod *attachment
}

func (c *comparedNetwork) on(node CheckedNode) networkNode {
	e := c.Evidence
	e.Node, e.NodeError = node.Answer, node.Err
	if best := c.reaching[node.site().Peer]; best.site().Passes >= node.site().Passes+siterules.SizeMargin {
		e.WorkingNode = best.Name
	}
	pod := *c.whole
	pod.Evidence = &e
	pod.setAsideEmptyAnswer()
	pod.node = node.Name
	pod.layout = layoutOn(c.confOn(node.Name), node.Name)
	pod.silentNodes = c.silent[node.site().Peer] - 1
	return networkNode{node, c, &pod}
}

func (n networkNode) trace() NodeTrace {
	daemon := n.pod.placed(finding.PlaceDaemon, n.checkDaemon().showing(""))
	t := NodeTrace{Name: n.Name, Verdict: Skipped, Checks: []NetworkCheck{daemon}}
	switch {
	case daemon.Verdict == Skipped:
		return t
	case daemon.hasFailed() || n.Answer == nil:
	case n.Answer.IsTraceOff():
		for _, column := range n.network.columns() {
			t.Checks = append(t.Checks, n.pod.placed(column.Place, turnedOff(observer.Trace).showing("")))
		}
	case !n.network.isOverlay() && n.ControlPlane && !n.Required && n.Answer.MappingError != "":
		t.Checks = append(t.Checks, n.pod.placed(finding.PlaceMapping, skipped("a control plane node without the bridge mapping").showing("none")))
		return t
	case n.Answer.Network == nil:
		for _, column := range n.network.columns() {
			t.Checks = append(t.Checks, n.pod.placed(column.Place, unknown("not checked: Open vSwitch does not answer").showing("")))
		}
	default:
		t.Checks = append(t.Checks, n.checkColumns()...)
		for _, r := range n.pod.uncheckedOnNode() {
			t.Checks = append(t.Checks, n.pod.placed(r.Place, r.showing("")))
		}
	}
	if n.ZoneProblem != "" && !IsNodeDown(daemon.Finding) {
		zone := failed(podevent.ControllerNotReady, "%s", n.ZoneProblem).advise(finding.RowOf(podevent.ControllerNotReady).Step())
		zone = *cmp.Or(explained(n.network.Daemons.controllerProblem(n.Name)), &zone)
		t.Checks = append(t.Checks, n.pod.placed(finding.PlaceController, zone.showing("")))
	}
	t.Verdict = slices.MinFunc(t.Checks, func(a, b NetworkCheck) int { return CompareVerdicts(a.Verdict, b.Verdict) }).Verdict
	if t.Verdict == Unknown && n.Answer.IsTraceOff() {
		t.TurnedOff = observer.Trace
	}
	return t
}

func (n networkNode) checkColumns() (checks []NetworkCheck) {
	var earlier Results
	for _, column := range n.network.columns() {
		c := n.pod.placed(column.Place, column.run(n))
		c.IsConsequence = c.isFinding() && earlier.cover(c.Result)
		if c.Place == finding.PlaceUnicast && c.Verdict == Unknown && n.knowsNoPeer() && slices.ContainsFunc(checks, coversMissingPeer) {
			c.Verdict = Skipped
		}
		earlier = append(earlier, c.Result)
		if c.Impact == finding.Outage && c.Place != finding.PlaceServer && c.Place != finding.PlaceTunnel && n.isStandby() {
			c.Impact = finding.AtRisk // Its uplink carries nothing until a failover.
		}
		checks = append(checks, c)
	}
	return checks
}

func (n networkNode) knowsNoPeer() bool {
	return n.Answer.Reachability != nil && !n.site().Peer.IsValid()
}

// coversMissingPeer reports whether a check that would have found a host to ask has not passed. Without IPv4, a node tests unicast
// only in a workload's name, so the check of the router stands for the VLAN.
func coversMissingPeer(c NetworkCheck) bool {
	return c.Place == finding.PlaceRouter || (c.Place == finding.PlaceServer || c.Place == finding.PlaceGateway) && c.Verdict != OK && c.Verdict != Skipped
}

// isStandby reports whether another gateway node is known to have the uplink of a layer2 network.
func (n networkNode) isStandby() bool {
	uplink, _ := uplinkOf(n.pod)
	return n.network.isOverlay() && uplink != nil && uplink.Active() != nil && uplink.Active().Name != n.Name
}

func (n networkNode) checkDaemon() Result {
	daemon := checkDaemon(n.pod)
	failing := n.pod.nodeDaemon().dependencies.Failing()
	missing := failed(podevent.NodeDaemonNotReady, "the node has no pod of the node daemon").
		advise("check the nodeSelector and tolerations of its DaemonSet").withImpact(finding.Outage)
	// A node that is not meant to have the daemon doesn't matter, ready or not.
	isMeant := n.Daemon != "" || n.Required || n.network.hasWorkloadsOn(n.Name) || n.network.Daemons.Kubernetes.Of(podevent.NodeComponent, n.Name) != nil
	switch {
	case isMeant && kuberules.Explains(daemon.Finding):
		return daemon
	case n.Daemon == "" && n.network.hasWorkloadsOn(n.Name):
		return missing.alsoSeen("the network has workloads there: their leases may not be renewed, and no new one can start")
	case n.Daemon == "" && n.Required:
		return missing
	case n.Daemon == "":
		return skipped("the node has no pod of the node daemon, so no new pod there can attach to the network")
	case len(failing) > 0:
		return n.pod.nodeDaemon().failure(failing)
	case daemon.Verdict != OK:
		return daemon
	case n.Answer.VSwitchError != "":
		return checkVSwitch(n.pod)
	case n.Answer.PluginError != "":
		return warning(podevent.PluginNotInstalled, "the CNI plugin is not in the daemon's --cni-bin-dir: %s", n.Answer.PluginError).advise(installPlugin)
	case n.MisplacedPlugin != nil:
		return n.MisplacedPlugin.result()
	}
	return daemon
}

func (n networkNode) checkMapping() NetworkCheck {
	switch {
	case n.needsNoVLAN():
		return notGatewayNode()
	case n.Answer.MappingError != "":
		return checkMapping(n.pod).advise("leave the node out with --selector, if it isn't meant to have the network").showing("none")
	}
	return checkMapping(n.pod).showing(n.Answer.Bridge)
}

// checkSite checks that the site answers by unicast to a workload's MAC address, and at the network's MTU.
func (n networkNode) checkSite() NetworkCheck {
	if n.Answer.MappingError != "" {
		return noMapping()
	}
	r := n.pod.placed(finding.PlaceGateway, checkGateway(n.pod).showing("")).Result
	if mtu := n.pod.placed(finding.PlaceMTU, checkMTU(n.pod).showing("")); r.Verdict == OK && mtu.Verdict != OK {
		r = mtu.Result
	}
	switch site := n.site(); {
	case site.Passes > 0:
		return r.showing(fmt.Sprint(site.Passes))
	case site.Silent:
		return r.showing("none")
	case r.hasFailed() && n.checkUplink().isFinding():
		r.Verdict = Skipped
	}
	return r.showing("")
}

func (n networkNode) checkPorts() NetworkCheck {
	switch usage := n.Answer.Ports; {
	case usage == nil && n.Answer.MappingError != "":
		return noMapping()
	case usage == nil:
		return checkPortLimit(n.pod).showing("")
	case usage.Limit == 0:
		return checkPortLimit(n.pod).showing(fmt.Sprint(usage.Count))
	default:
		return checkPortLimit(n.pod).showing(fmt.Sprintf("%d/%d", usage.Count, usage.Limit))
	}
}

func (n networkNode) needsNoVLAN() bool {
	return n.network.isOverlay() && !n.network.isGatewayNode(n.Name)
}

// onVLAN returns what the node has found on the network's VLAN. If it hasn't looked, it returns nil and a result that says why.
func (n networkNode) onVLAN() (*evidence.NodeNetwork, NetworkCheck) {
	switch {
	case n.needsNoVLAN():
		return nil, notGatewayNode()
	case n.Answer.MappingError != "":
		return nil, noMapping()
	}
	return n.Answer.Network, NetworkCheck{}
}

func notGatewayNode() NetworkCheck { return skipped("not a gateway node").showing("") }

func noMapping() NetworkCheck { return skipped("the node has no bridge mapping").showing("") }

// checkUplink compares the MTU of the bridge's uplinks with the network's.
func (n networkNode) checkUplink() NetworkCheck {
	found, why := n.onVLAN()
	if found == nil {
		return why
	}
	up := slices.DeleteFunc(slices.Clone(found.Uplinks), func(u evidence.Device) bool { return u.Down })
	// Replies prove that there is a way out, such as a tunnel or a DHCP server on the node itself.
	hasReplies := len(n.neighbors()) > 0 || !n.network.isOverlay() && len(n.servers()) > 0 || n.pod.siteAnswers()
	switch {
	case found.UplinkError != "":
		return unknown("can't read the uplinks: %s", found.UplinkError).showing("")
	case len(up) == 0 && hasReplies:
		return unknown("bridge %s has no port with a network device that is up", n.Answer.Bridge).showing("")
	case len(found.Uplinks) == 0:
		return failed(podevent.SiteUnreachable, "bridge %s has no uplink", n.Answer.Bridge).causedBy(finding.NoUplink).showing("none")
	case len(up) == 0:
		seen, cause := siterules.ExplainMissingLink(found.Uplinks[0].Name, found.Uplinks[0].MTU)
		return failed(podevent.SiteUnreachable, "%s", seen).causedBy(cause).showing("down")
	}
	byMTU := func(a, b evidence.Device) int { return a.MTU - b.MTU }
	least, greatest := slices.MinFunc(up, byMTU), slices.MaxFunc(up, byMTU)
	switch mtu := n.network.Conf.MTU; {
	case least.MTU == 0:
		return unknown("Open vSwitch doesn't know the MTU of uplink %s", least.Name).showing("")
	case least.MTU < mtu && greatest.MTU >= mtu:
		r := warning(podevent.LargePacketsLost, "port %s has MTU %d, less than the network's %d, but %s has %d", least.Name, least.MTU, mtu, greatest.Name, greatest.MTU).
			advise("nothing if the network doesn't use that port; otherwise raise its MTU")
		return r.showing(fmt.Sprint(least.MTU))
	}
	return n.compareMTU(least, 0).showing(fmt.Sprint(least.MTU))
}

// checkTunnel compares the largest packet that fits into the node's tunnels with the network's MTU.
func (n networkNode) checkTunnel() NetworkCheck {
	found := n.Answer.Network
	switch {
	case found.TunnelError != "":
		return unknown("can't read the tunnels: %s", found.TunnelError).showing("")
	case found.Tunnel == nil:
		return skipped("the node has no tunnel with a route to another node").showing("")
	}
	return n.compareMTU(*found.Tunnel, found.TunnelOverhead).showing(fmt.Sprint(found.Tunnel.MTU - found.TunnelOverhead))
}

// compareMTU checks that the network's packets fit through a device. A smaller MTU from the DHCP server takes precedence over the
// network's, but only for addresses that the server leases.
func (n networkNode) compareMTU(device evidence.Device, overhead int) Result {
	fits := device.MTU - overhead
	if fits >= n.network.Conf.MTU {
		return ok("%s has MTU %d, enough for packets of %d bytes", device.Name, device.MTU, fits)
	}
	r := n.pod.judgeBottleneck(evidence.Bottleneck{Device: device, Overhead: overhead, MTU: n.network.Conf.MTU})
	offers := offersOf(n.servers())
	if len(offers) == 0 {
		offers = n.network.usual
	}
	if len(offers) == 0 || slices.ContainsFunc(offers, func(s evidence.Server) bool { return s.MTU == 0 || s.MTU > fits }) {
		return r
	}
	r.Verdict = Warning
	return r.alsoSeen("only pods and VMs that use the DHCP server's MTU of %d can send full-size packets", offers[0].MTU)
}

// checkServers applies the rule about DHCP servers to a workload that would start on the node.
func (n networkNode) checkServers() NetworkCheck {
	network := n.network
	switch problem := n.Answer.Servers.Error; {
	case network.lacksNodePort(n.Name) && network.Conf.Topology == podnet.TopologyLayer3:
		return n.withoutSubnet().showing("no subnet")
	case network.lacksNodePort(n.Name):
		return skipped("not checked: the node has had no pod on the network").showing("")
	case !network.isOverlay() && n.Answer.MappingError != "":
		return noMapping()
	case problem != "" && !network.isOverlay():
		return cannotSend(problem)
	case problem != "" && network.fromController() == nil:
		return unknown("not checked, perhaps because the node has had no pod on the network: %s", problem).showing("")
	case problem != "":
		return failed(podevent.OpenVSwitchUnavailable, "the node can't send on the network: %s", problem).
			advise("check that ovn-controller is running on the node, and see its log").showing("")
	case n.found().WrongLease != nil:
		r := n.pod.differingServers(*n.found().WrongLease)
		if n.found().WrongLease.IsOwn {
			r = r.alsoSeen("a workload on the node has that lease, and status -A --problems names it")
		}
		return r.showing(describeHosts(serverAddresses(n.servers())))
	case len(n.servers()) > 0:
		return n.checkOffers().showing(describeHosts(serverAddresses(n.servers())))
	case !network.isOverlay() && n.hasOwnFault():
		return notReachingSite()
	}
	r := n.checkSilence()
	if r.hasFailed() && !network.isOverlay() && n.pod.cutOff() != nil { // The server's silence is only the first sign of that.
		r.Reason = podevent.SiteUnreachable
	}
	return r.showing("none")
}

// withoutSubnet is the result for a node that a layer3 network leaves out. A gateway or control plane node needs to run no pods.
func (n networkNode) withoutSubnet() Result {
	const seen = "the node has no subnet in ipam.relay.nodeSubnets, so no pod there can attach to the network"
	if n.network.isGatewayNode(n.Name) || n.ControlPlane && !n.Required {
		return skipped(seen)
	}
	return warning(podevent.InvalidNetworkConfig, seen).advise("give the node a subnet, or keep the network's pods off it and leave it out with --selector")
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
	if n.network.Conf.Topology == podnet.TopologyLayer3 {
		f.hasLeases = n.found().HasLeases // Leases on other nodes say nothing about this node's scope.
	}
	if n.network.isOverlay() {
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
	if l, isOverlay := n.pod.layout.(overlay); isOverlay && l.checkScope(n.pod).hasFailed() {
		r = l.checkScope(n.pod)
		if offer, _ := l.answer(n.pod); n.found().Unleased > 0 && scopeMisfit(l.router.Gateway, offer.Offer).text != "" { // The node rejects such offers.
			return n.network.weigh(r).withImpact(finding.Outage)
		}
		return r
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
	case mayHaveNoServer && n.network.isOverlay(), f.siteAnswers && (mayHaveNoServer || n.network.Gateway.IsValid()):
		r.Verdict = Warning
		return r
	case n.network.isOverlay(), f.lacksNeighbor, f.ignoresHolder:
		return n.network.weigh(r)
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
	case network.isOverlay() && network.served > 0:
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
