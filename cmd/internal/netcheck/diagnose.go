// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// The places that are checked on a node.
const (
	placeDaemon  = "node daemon"
	placeMapping = "bridge mapping"
	placeServer  = "DHCP server"
	placeRouter  = "IPv6 router"
	placeGateway = "gateway"
	placeHop     = "next hop"
	placeUplink  = "uplink MTU"
	placeTunnel  = "tunnel MTU"
	placeSite    = "unicast"
	placePorts   = "port limit"
)

// Report is the result of a check. It is the output of -o json.
type Report struct {
	Network         string `json:"network"`
	Source          string `json:"source"`
	Topology        string `json:"topology"`
	PhysicalNetwork string `json:"physicalNetwork"`
	VLAN            int    `json:"vlan"`
	MTU             int    `json:"mtu"`
	// Findings are about the network as a whole.
	Findings []Finding    `json:"findings"`
	Nodes    []NodeReport `json:"nodes"`
	// Needs is what the site must provide.
	Needs []string `json:"needs,omitempty"`

	columns []check
}

// NodeReport is the row of one node.
type NodeReport struct {
	Node string `json:"node"`
	// Verdict is the worst one of the findings, or trace.Skipped for a node that isn't meant to have the network.
	Verdict  trace.Verdict `json:"verdict"`
	Findings []Finding     `json:"findings"`
}

// Finding is the result of one check. Its Remedy never names the node, so that nodes with one fault form one group.
type Finding struct {
	trace.Finding
	// Value is what the table shows, such as the bridge or the MTU.
	Value string `json:"value,omitempty"`
}

// check is a column of the table.
type check struct {
	place, heading string
	run            func(*diagnosis, Node) Finding
}

func (n *Network) checks() []check {
	mapping := check{placeMapping, "BRIDGE", (*diagnosis).checkMapping}
	uplink := check{placeUplink, "UPLINK MTU", (*diagnosis).checkUplink}
	site := check{placeSite, "UNICAST MTU", (*diagnosis).checkSite}
	ports := check{placePorts, "PORTS", (*diagnosis).checkPorts}
	switch {
	case n.isLayer2():
		hop := check{placeHop, "NEXT HOP", (*diagnosis).checkNextHop}
		server := check{placeServer, "DHCP SERVER", (*diagnosis).checkRelayedServer}
		tunnel := check{placeTunnel, "TUNNEL MTU", (*diagnosis).checkTunnel}
		return []check{mapping, hop, uplink, server, tunnel, ports}
	case n.IPv6Only:
		return []check{mapping, {placeRouter, "IPV6 ROUTER", (*diagnosis).checkRouters}, uplink, ports, site}
	case n.StaticOnly:
		return []check{mapping, {placeGateway, "GATEWAY", (*diagnosis).checkGateway}, uplink, ports, site}
	}
	return []check{mapping, {placeServer, "DHCP SERVER", (*diagnosis).checkServers}, uplink, ports, site}
}

// diagnosis holds a network, and what all nodes together have found.
type diagnosis struct {
	*Network
	// served is the number of nodes that a DHCP server has answered, and connected the number that a neighbor has.
	served, connected int
	// reaching has, for each host that nodes have asked, the node on which it has answered the largest packets.
	reaching map[netip.Addr]Node
	// hasLeases says that a pod or VM has a lease on the network.
	hasLeases bool
	// usual is the answer of the servers that most nodes have got an offer from.
	usual []trace.Server
}

// Diagnose draws the conclusions from the nodes' answers.
func Diagnose(network *Network, nodes []Node) Report {
	d := &diagnosis{Network: network, usual: usualServers(nodes), reaching: map[netip.Addr]Node{}}
	for _, node := range nodes {
		d.served += min(len(node.servers()), 1)
		d.connected += min(len(node.neighbors()), 1)
		if site := node.site(); site.Peer.Is4() && site.Passes > d.reaching[site.Peer].site().Passes {
			d.reaching[site.Peer] = node
		}
		d.hasLeases = d.hasLeases || node.found().HasLeases
	}
	conf := network.Conf
	report := Report{
		Network: conf.Name, Source: network.Source, Topology: conf.Topology, PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID, MTU: conf.MTU,
		Findings: d.checkNetwork(nodes), Nodes: []NodeReport{}, Needs: trace.Needs(network.Evidence), columns: network.checks(),
	}
	for _, node := range nodes {
		report.Nodes = append(report.Nodes, d.checkNode(node).withZoneProblem(node.ZoneProblem))
	}
	slices.SortStableFunc(report.Nodes, func(a, b NodeReport) int { return strings.Compare(a.Node, b.Node) })
	return report
}

// Err returns an error if a check has failed, or if no node was checked.
func (r Report) Err() error {
	for _, f := range r.Findings {
		if f.Verdict == trace.Failed {
			return fmt.Errorf("network %s: failed at: %s", r.Network, f.Place)
		}
	}
	counts := r.counts()
	if counts[trace.Failed] > 0 {
		return fmt.Errorf("network %s: failed on %d of %s", r.Network, counts[trace.Failed], count(len(r.Nodes), "node"))
	}
	if counts[trace.Skipped] == len(r.Nodes) {
		return fmt.Errorf("network %s: no node was checked", r.Network)
	}
	return nil
}

func (r Report) counts() map[trace.Verdict]int {
	counts := map[trace.Verdict]int{}
	for _, node := range r.Nodes {
		counts[node.Verdict]++
	}
	return counts
}

// mayBeStaticOnly reports whether the network may have no DHCP server on purpose.
func (d *diagnosis) mayBeStaticOnly() bool { return d.hasStaticRanges() && !d.hasLeases }

func (d *diagnosis) checkNetwork(nodes []Node) []Finding {
	findings := []Finding{d.checkConfiguration().at("network"), d.checkController().at(trace.PlaceController)}
	if !d.isLayer2() || d.Rejected() {
		return findings
	}
	findings = append(findings, Finding{Finding: d.GatewayNodes()}.at("gateway node"))
	if !slices.ContainsFunc(nodes, func(node Node) bool { return !d.lacksNodePort(node.Name) }) {
		const remedy = "start a pod on the network, and run this check again"
		findings = append(findings, result(trace.Unknown, "", remedy, "not checked: a node can only ask the server once it has had a pod on the network").at(placeServer))
	}
	return findings
}

func (d *diagnosis) checkConfiguration() Finding {
	if d.Rejected() {
		var problems []string
		for _, reason := range slices.Sorted(maps.Keys(d.Controller.NADProblems)) {
			problems = append(problems, reason+": "+d.Controller.NADProblems[reason])
		}
		return result(trace.Failed, "", d.ChangeNetwork(""), "the controller rejects it, so no node was checked: %s", strings.Join(problems, "; "))
	}
	if d.Warning != "" {
		return result(trace.Warning, "", d.ChangeNetwork(""), "%s", d.Warning)
	}
	return result(trace.OK, "", "", "its configuration is valid")
}

func (d *diagnosis) checkController() Finding {
	switch c := d.Controller; {
	case c == nil:
		return result(trace.Unknown, "", "", "it does not answer, so whether it accepts the network is not known: %v", d.ControllerError)
	case c.Busy && c.NorthboundError == "":
		return result(trace.Unknown, "", "", "it is busy, so whether it accepts the network is not known")
	}
	f := d.firstFault(Node{}, trace.PlaceController, trace.PlaceNorthbound)
	if f.Place == trace.PlaceNorthbound {
		f.Evidence = f.Place + ": " + f.Evidence
	}
	return f
}

// firstFault runs checks of "trace pod" on a node's answer. It returns the first finding that isn't ok, or else the first one.
func (d *diagnosis) firstFault(node Node, places ...string) Finding {
	e := d.Evidence
	e.Node = node.Answer
	if best := d.reaching[node.site().Peer]; best.site().Passes > node.site().Passes {
		e.WorkingNode = best.Name
	}
	for _, place := range places {
		if f := e.At(place, node.Name); f.Verdict != trace.OK {
			return Finding{Finding: f}
		}
	}
	return Finding{Finding: e.At(places[0], node.Name)}
}

// checkSite checks that the site answers by unicast to a workload's MAC address, and at the network's MTU.
func (d *diagnosis) checkSite(node Node) Finding {
	if node.Answer.MappingError != "" {
		return noMapping()
	}
	f := d.firstFault(node, trace.PlaceGateway, trace.PlaceMTU)
	switch site := node.site(); {
	case site.Passes > 0:
		f.Value = fmt.Sprint(site.Passes)
	case site.Silent:
		f.Value = "none"
	case f.Verdict == trace.Failed: // the uplink is down or too small, which has a column of its own
		f.Verdict = trace.Skipped
	}
	return f
}

func (d *diagnosis) checkNode(node Node) NodeReport {
	daemon := d.checkDaemon(node).at(placeDaemon)
	row := NodeReport{Node: node.Name, Verdict: daemon.Verdict, Findings: []Finding{daemon}}
	if daemon.Verdict == trace.Failed || daemon.Verdict == trace.Skipped {
		return row
	}
	if !d.isLayer2() && node.ControlPlane && !node.Required && node.Answer.MappingError != "" {
		row.Verdict = trace.Skipped
		row.Findings = append(row.Findings, result(trace.Skipped, "none", "", "a control plane node without the bridge mapping").at(placeMapping))
		return row
	}
	for _, c := range d.checks() {
		f := c.run(d, node).at(c.place)
		row.Findings = append(row.Findings, f)
		if slices.Index(bySeverity, f.Verdict) < slices.Index(bySeverity, row.Verdict) {
			row.Verdict = f.Verdict
		}
	}
	return row
}

// withZoneProblem returns the row as failed if the node is meant to have the network, and its zone has a problem.
func (n NodeReport) withZoneProblem(problem string) NodeReport {
	if problem == "" || n.Verdict == trace.Skipped {
		return n
	}
	const remedy = "see the log and the Events of the controller's pod there, and the nodeSelector and tolerations of its DaemonSet"
	n.Verdict = trace.Failed
	n.Findings = append(n.Findings, result(trace.Failed, "", remedy, "%s", problem).at("controller"))
	return n
}

// bySeverity lists the verdicts, the worst first.
var bySeverity = []trace.Verdict{trace.Failed, trace.Warning, trace.Unknown, trace.OK, trace.Skipped}

func (d *diagnosis) checkDaemon(node Node) Finding {
	running := d.firstFault(node, trace.PlaceDaemon, trace.PlaceVSwitch)
	const start = `check that "ovn-dhcp-ipam node" is running there: see its log, and the nodeSelector and tolerations of its DaemonSet`
	switch a := node.Answer; {
	case node.Daemon == "" && node.Required:
		return result(trace.Failed, "", start, "the node has no pod of the node daemon")
	case node.Daemon == "":
		return result(trace.Skipped, "", "", "the node has no pod of the node daemon, so no pod there can use the network")
	case a == nil:
		return result(trace.Failed, "", start+fmt.Sprintf("; its --plugin-type must be %q", d.PluginType), "the daemon does not answer: %v", node.Err)
	case running.Verdict != trace.OK:
		return running
	case a.PluginError != "":
		return result(trace.Warning, "", "restart the node daemon's pod, which installs the plugin; without Kubernetes, run ovn-dhcp-ipam install",
			"the CNI plugin is not in the daemon's --cni-bin-dir: %s", a.PluginError)
	}
	return result(trace.OK, "", "", "answers")
}

func (d *diagnosis) checkMapping(node Node) Finding {
	name := d.Conf.PhysicalNetworkName
	switch {
	case d.isLayer2() && !d.isGatewayNode(node.Name):
		return notGatewayNode()
	case node.Answer.MappingError != "":
		remedy := fmt.Sprintf("map it to an existing bridge: ovs-vsctl set Open_vSwitch . external_ids:ovn-bridge-mappings=EXISTING,%s:BRIDGE (if NMState manages the mappings, add it there). "+
			"If the name is wrong, %s. If the node isn't meant to have the network, leave it out with --selector", name, d.ChangeNetwork("physicalNetworkName"))
		return result(trace.Failed, "none", remedy, "%s", node.Answer.MappingError)
	case node.Answer.Bridge == "":
		return olderDaemon()
	}
	return result(trace.OK, node.Answer.Bridge, "", "physical network %s is on bridge %s", name, node.Answer.Bridge)
}

func (d *diagnosis) checkPorts(node Node) Finding {
	usage := node.Answer.Ports
	switch {
	case usage == nil && node.Answer.MappingError != "":
		return noMapping()
	case usage == nil && node.Answer.Network == nil:
		return olderDaemon()
	case usage == nil:
		return result(trace.Unknown, "", "", "the node daemon can't count its ports")
	case usage.Limit == 0:
		return Finding{usage.Finding(), fmt.Sprint(usage.Count)}
	}
	return Finding{usage.Finding(), fmt.Sprintf("%d/%d", usage.Count, usage.Limit)}
}

func result(verdict trace.Verdict, value, remedy, format string, args ...any) Finding {
	return Finding{trace.Finding{Verdict: verdict, Evidence: fmt.Sprintf(format, args...), Remedy: remedy}, value}
}

func (f Finding) at(place string) Finding {
	f.Place = place
	return f
}

func notGatewayNode() Finding { return result(trace.Skipped, "", "", "not a gateway node") }

func noMapping() Finding { return result(trace.Skipped, "", "", "the node has no bridge mapping") }

func olderDaemon() Finding {
	return result(trace.Unknown, "", "upgrade the node daemon", "not checked: the node daemon is older than this command")
}
