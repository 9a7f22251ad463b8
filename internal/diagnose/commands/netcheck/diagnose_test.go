// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	localnetConfig = `"topology": "localnet", "ipam": {"type": "dhcp"}`
	ipv6Config     = `"topology": "localnet", "ipam": {"type": "dhcp", "ipv4": "off", "ipv6": "auto"}`
	staticConfig   = `"topology": "localnet", "ipam": {"type": "dhcp", "ipv4": "static"}`
	layer2Config   = `"topology": "layer2", "subnets": "10.1.0.0/24", "ipam": {"type": "dhcp", "relay": ` +
		`{"server": "10.1.9.2", "address": "10.2.0.50/24", "nextHop": "10.2.0.1", "nodes": ["node1", "node2"]}}`
	layer3Config = `"topology": "layer3", "subnets": "10.1.0.0/16", "ipam": {"type": "dhcp", "relay": {"server": "10.9.0.2", "address": "10.2.0.50/24", ` +
		`"nextHop": "10.2.0.1", "nodes": ["node1", "node2"], "nodeSubnets": {"nod3": "10.1.0.0/24"}}}`
)

var gateway = netip.MustParseAddr("10.2.0.1")

func newNetwork(t *testing.T, settings string) *Network {
	t.Helper()
	config := `{"cniVersion": "1.0.0", "name": "lan", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "shop/lan", "physicalNetworkName": "physnet", "vlanID": 310, ` + settings + "}"
	conf, err := podnet.ParseNetConf([]byte(config))
	if err != nil {
		t.Fatal(err)
	}
	n := &Network{Source: "NetworkAttachmentDefinition shop/lan", Conf: conf}
	n.Question = evidence.Question{Namespace: "shop", Pod: evidence.NoPod, NADKey: "shop/lan"}
	n.Locate(conf)
	n.NADConfig = config
	n.PluginType = conf.Type
	n.Controller = &evidence.Controller{
		Network: &evidence.ControllerNetwork{NodePorts: []string{"node1", "node2", "node3"}},
		Uplink:  &evidence.Uplink{Gateways: []evidence.GatewayNode{{Name: "node1", Active: true}, {Name: "node2"}}},
	}
	return n
}

func homeRouter(server, address string) evidence.Server {
	own := netip.MustParseAddr(server)
	return evidence.Server{Address: own, MAC: "02:00:5e:10:00:01", Offer: netip.MustParsePrefix(address), Gateway: own}
}

func offer(server, address string) evidence.Server {
	return evidence.Server{Address: netip.MustParseAddr(server), Offer: netip.MustParsePrefix(address), Gateway: netip.MustParseAddr("10.1.0.1")}
}

// healthyNodes returns the answers of nodes on which a network works.
func healthyNodes(network *Network, n int) (nodes []Node) {
	for i := range n {
		name := fmt.Sprint("node", i+1)
		isGatewayNode := network.Overlay != nil && i < 2
		a := &evidence.Node{Name: name, Ports: &evidence.PortUsage{Count: 3, Limit: 100, Enforced: true}, Network: &evidence.NodeNetwork{}}
		if network.Overlay == nil || isGatewayNode {
			a.Bridge = "br-ex"
			a.Network.Uplinks = []evidence.Device{{Name: "eth1", MTU: 1500}}
		}
		if network.Overlay != nil {
			a.Network.Tunnel = &evidence.Device{Name: "eth0", MTU: 1500}
			a.Network.TunnelOverhead = 58
		}
		if network.IPv6Only || isGatewayNode {
			a.Network.Neighbors = []netip.Addr{gateway}
		}
		if network.ExpectsServer() {
			a.Servers.Servers = []evidence.Server{offer("10.1.9.2", "10.1.0.77/24")}
		}
		nodes = append(nodes, Node{Name: name, Daemon: "pod", Answer: a})
	}
	return nodes
}

// change alters a network or the answers of its nodes.
type change func(*Network, []Node)

func on(node int, alter func(*evidence.Node)) change {
	return func(_ *Network, nodes []Node) { alter(nodes[node-1].Answer) }
}

func everywhere(alter func(*evidence.Node)) change {
	return func(_ *Network, nodes []Node) {
		for _, node := range nodes {
			alter(node.Answer)
		}
	}
}

func noServer(a *evidence.Node)   { a.Servers.Servers = nil }
func hasLeases(a *evidence.Node)  { a.Network.HasLeases = true }
func noNeighbor(a *evidence.Node) { a.Network.Neighbors = nil }
func neighbor(a *evidence.Node)   { a.Network.Neighbors = []netip.Addr{gateway} }
func unmapped(a *evidence.Node) {
	*a = evidence.Node{Name: a.Name, MappingError: "no bridge is mapped", Network: &evidence.NodeNetwork{}}
}

func servers(all ...evidence.Server) func(*evidence.Node) {
	return func(a *evidence.Node) { a.Servers.Servers = all }
}

func uplinks(all ...evidence.Device) func(*evidence.Node) {
	return func(a *evidence.Node) { a.Network.Uplinks = all }
}

func staticRanges(gateway netip.Addr) change {
	return func(n *Network, _ []Node) {
		n.Controller.Network.Static = true
		n.Controller.Network.Gateway = gateway
	}
}

func TestDiagnose(t *testing.T) {
	smallOffer := offer("10.1.9.2", "10.1.0.77/24")
	smallOffer.MTU = 1400
	second := func(alter func(*Node)) change { return func(_ *Network, nodes []Node) { alter(&nodes[1]) } }
	for _, test := range []struct {
		name, config string
		changes      []change
		verdicts     string // of the three nodes
		text         string
		fails        bool
	}{
		{"healthy", localnetConfig, nil, "ok ok ok", "node1   ok       br-ex    10.1.9.2      1500         3/100   -\n", false},
		{"VLAN missing on one node", localnetConfig, []change{on(2, noServer)}, "ok failed ok", "add VLAN 310 to the node's switch port", true},
		{"DHCP filtered on one node", localnetConfig, []change{on(2, noServer), on(2, neighbor)}, "ok failed ok", "DHCP snooping", true},
		{"no server anywhere", localnetConfig, []change{everywhere(noServer)}, "failed failed failed", "--gateway", true},
		{"static addresses only", localnetConfig, []change{staticRanges(gateway), everywhere(noServer), everywhere(neighbor)}, "warning warning warning", "another host on that network answers the node", false},
		{"declared without a server", staticConfig, []change{staticRanges(gateway), everywhere(neighbor)}, "ok ok ok", "GATEWAY", false},
		{"without a server, VLAN missing", staticConfig, []change{staticRanges(gateway), on(1, neighbor), on(3, neighbor)}, "ok failed ok", "add VLAN 310", true},
		{"without a server, silent gateway", staticConfig, []change{staticRanges(gateway)}, "failed failed failed", "10.2.0.1 doesn't answer ARP", true},
		{"without a server or a gateway", staticConfig, nil, "unknown unknown unknown", "--gateway", false},
		{"static addresses and leases", localnetConfig, []change{staticRanges(gateway), everywhere(noServer), everywhere(neighbor), on(1, hasLeases)}, "failed failed failed", "a workload on node node1 has got a lease", true},
		{"server ignores unknown clients", localnetConfig, []change{func(n *Network, _ []Node) { n.Gateway = gateway }, everywhere(noServer), everywhere(neighbor), on(1, hasLeases)}, "warning warning warning", "another host on that network answers the node", false},
		{"static addresses, VLAN missing", localnetConfig, []change{staticRanges(gateway), everywhere(noServer), on(1, neighbor), on(3, neighbor)}, "warning failed warning", "add VLAN 310", true},
		{"static addresses, silent gateway", localnetConfig, []change{staticRanges(gateway), everywhere(noServer)}, "failed failed failed", "10.2.0.1 doesn't answer ARP either", true},
		{"static addresses without a gateway", localnetConfig, []change{staticRanges(netip.Addr{}), everywhere(noServer)}, "unknown unknown unknown", "--gateway", false},
		{"known clients only", localnetConfig, []change{everywhere(servers(evidence.Server{Address: gateway})), on(2, noServer)}, "warning failed warning", "offers no address to an unknown client", true},
		{"two servers", localnetConfig, []change{everywhere(servers(offer("10.1.9.2", "10.1.0.7/24"), offer("10.1.9.3", "10.1.0.200/24")))}, "ok ok ok", "10.1.9.2, 10.1.9.3", false},
		{"two subnets", localnetConfig, []change{on(3, servers(offer("10.1.9.2", "10.1.0.7/24"), homeRouter("192.168.0.1", "192.168.0.9/24")))}, "ok ok warning", "192.168.0.1 (MAC address 02:00:5e:10:00:01", false},
		{"another gateway", localnetConfig, []change{on(3, servers(offer("10.1.9.2", "10.1.0.7/24"), homeRouter("10.1.0.9", "10.1.0.200/24")))}, "ok ok warning", "itself as gateway", false},
		{"another VLAN on one node", localnetConfig, []change{on(1, servers(offer("192.168.0.1", "192.168.0.9/24")))}, "warning ok ok", "but on most nodes 10.1.9.2", false},
		{"one server with two subnets", localnetConfig, []change{on(1, servers(offer("10.1.9.2", "10.7.0.9/24")))}, "ok ok ok", "3 nodes: 3 ok", false},
		{"can't send", localnetConfig, []change{on(2, func(a *evidence.Node) { a.Servers = evidence.Servers{Error: "no port"} })}, "ok failed ok", "can't send on the VLAN: no port", true},
		{"no mapping", localnetConfig, []change{on(2, unmapped)}, "ok failed ok", "physnet:BRIDGE", true},
		{"control plane", localnetConfig, []change{on(2, unmapped), second(func(n *Node) { n.ControlPlane = true })}, "ok skipped ok", "control plane node", false},
		{"named control plane", localnetConfig, []change{on(2, unmapped), second(func(n *Node) { n.ControlPlane, n.Required = true, true })}, "ok failed ok", "physnet:BRIDGE", true},
		{"small MTU", localnetConfig, []change{on(3, uplinks(evidence.Device{Name: "eth1", MTU: 1400}))}, "ok ok failed", "because eth1 has MTU 1400", true},
		{"small MTU with option 26", localnetConfig, []change{everywhere(servers(smallOffer)), on(3, uplinks(evidence.Device{Name: "eth1", MTU: 1400}))}, "ok ok warning", "server's MTU of 1400", false},
		{"one of two ports is small", localnetConfig, []change{on(3, uplinks(evidence.Device{Name: "eth1", MTU: 9000}, evidence.Device{Name: "veth", MTU: 1400}))}, "ok ok warning", "port veth has MTU 1400", false},
		{"uplink down", localnetConfig, []change{on(3, noServer), on(3, uplinks(evidence.Device{Name: "eth1", MTU: 1500, Down: true}))}, "ok ok failed", "uplink eth1 has no link", true},
		{"uplink not set up", localnetConfig, []change{on(3, noServer), on(3, uplinks(evidence.Device{Name: "eth1", Down: true}))}, "ok ok failed", "Open vSwitch has not set up uplink eth1", true},
		{"no uplink", localnetConfig, []change{on(3, noServer), on(3, uplinks())}, "ok ok failed", "bridge br-ex has no uplink", true},
		{"unknown kind of uplink", localnetConfig, []change{on(3, uplinks())}, "ok ok unknown", "no port with a network device", false},
		{"full", localnetConfig, []change{on(1, func(a *evidence.Node) { a.Ports.Count = 100 })}, "warning ok ok", "100/100 (!)", false},
		{"over the limit", localnetConfig, []change{on(1, func(a *evidence.Node) { a.Ports.Count = 101 })}, "failed ok ok", "101/100 (!)", true},
		{"no daemon", localnetConfig, []change{second(func(n *Node) { n.Daemon, n.Answer = "", nil })}, "ok skipped ok", "no pod of the node daemon", false},
		{"no daemon on a named node", localnetConfig, []change{second(func(n *Node) { n.Daemon, n.Answer, n.Required = "", nil, true })}, "ok failed ok", "no pod of the node daemon", true},
		{"no daemon anywhere", localnetConfig, []change{func(_ *Network, nodes []Node) { clear(nodes) }}, "skipped skipped skipped", "3 skipped", true},
		{"unreachable", localnetConfig, []change{second(func(n *Node) { n.Answer, n.Err = nil, errors.New("timed out") })}, "ok failed ok", "does not answer: timed out", true},
		{"no Open vSwitch", localnetConfig, []change{on(2, func(a *evidence.Node) { *a = evidence.Node{Name: a.Name, VSwitchError: "no session"} })}, "ok failed ok", "ovsdb-server", true},
		{"incomplete answer", localnetConfig, []change{on(2, func(a *evidence.Node) { a.Network = nil })}, "ok unknown ok", "not checked", false},
		{"no controller", localnetConfig, []change{func(n *Network, _ []Node) { n.Controller = nil }}, "ok ok ok", "unknown: controller", false},
		{"no northbound database", localnetConfig, []change{func(n *Network, _ []Node) { n.Controller.NorthboundError = "down" }}, "ok ok ok", "FAILED: controller", true},

		{"IPv6", ipv6Config, nil, "ok ok ok", "IPV6 ROUTER", false},
		{"IPv6, VLAN missing", ipv6Config, []change{on(2, noNeighbor)}, "ok failed ok", "add VLAN 310", true},
		{"IPv6, no router", ipv6Config, []change{everywhere(noNeighbor)}, "failed failed failed", "a router advertises", true},

		{"layer2", layer2Config, nil, "ok ok ok", "node3   ok       -        -          -            10.1.9.2      1442         3/100\n", false},
		{"layer2, VLAN missing on the standby", layer2Config, []change{on(2, noNeighbor)}, "ok failed ok", "add VLAN 310", true},
		{"layer2, next hop ignores probes", layer2Config, []change{everywhere(noNeighbor)}, "unknown unknown ok", "answers no ARP probe", false},
		{"layer2, no uplink", layer2Config, []change{everywhere(noNeighbor), everywhere(noServer)}, "failed failed failed", "the physical network must provide", true},
		{"layer2, broken tunnel", layer2Config, []change{on(3, noServer)}, "ok ok failed", "UDP port 6081", true},
		{"layer2, small tunnel", layer2Config, []change{on(3, func(a *evidence.Node) { a.Network.Tunnel.MTU = 1450 })}, "ok ok failed", "of the network behind it to 1458", true},
		{"layer2, wrong scope", layer2Config, []change{everywhere(servers(offer("10.1.9.2", "10.1.0.7/16")))}, "failed failed failed", "wrong subnet mask", true},
		{"layer2, no pod yet", layer2Config, []change{everywhere(noServer), func(n *Network, _ []Node) { n.Controller.Network.NodePorts = nil }}, "ok ok ok", "start a pod on the network", false},
		{"layer3, misspelled node", layer3Config, []change{everywhere(noServer), func(n *Network, _ []Node) { n.Controller.Network.UnknownNodes = []string{"nod3"} }},
			"ok ok warning", "ipam.relay.nodeSubnets names nod3, but the cluster has no such node", false},
		{"layer2, no active gateway", layer2Config, []change{func(n *Network, _ []Node) { n.Controller.Uplink.Gateways[0].Active = false }}, "ok ok ok", "FAILED: gateway node", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			network := newNetwork(t, test.config)
			nodes := healthyNodes(network, 3)
			for _, c := range test.changes {
				c(network, nodes)
			}
			report := Diagnose(network, nodes)
			var verdicts []string
			for _, node := range report.Nodes {
				verdicts = append(verdicts, string(node.Verdict))
			}
			text := report.Text(false, 1000)
			if got := strings.Join(verdicts, " "); got != test.verdicts || !strings.Contains(text, test.text) || (report.Err() != nil) != test.fails {
				t.Errorf("got %s and error %v, want %s and %q:\n%s", got, report.Err(), test.verdicts, test.text, text)
			}
		})
	}
}

// TestSilentHostOfFlag checks that the remedies fit a user who has already named a host.
func TestSilentHostOfFlag(t *testing.T) {
	network := newNetwork(t, localnetConfig)
	network.StaticOnly = true
	network.Gateway = gateway
	nodes := healthyNodes(network, 2)
	everywhere(noServer)(network, nodes)
	everywhere(noNeighbor)(network, nodes)
	for _, n := range nodes {
		n.Answer.Reachability = &evidence.Reachability{Verdict: "unknown", Peer: gateway, Silent: true}
	}
	text := Diagnose(network, nodes).Text(false, 1000)
	if !strings.Contains(text, "its address in --gateway") || strings.Contains(text, "name a host on") {
		t.Errorf("got:\n%s", text)
	}
}

// TestTextOfLargeCluster checks that each fault is described once, however many nodes have it.
func TestTextOfLargeCluster(t *testing.T) {
	network := newNetwork(t, localnetConfig)
	nodes := healthyNodes(network, 500)
	for i := range 100 {
		noServer(nodes[i].Answer)
		nodes[100+i].Answer = nil
		nodes[100+i].Err = fmt.Errorf("exec in pod %d failed", i)
	}
	report := Diagnose(network, nodes)
	for onlyProblems, rows := range map[bool]int{false: 500, true: 200} {
		text := report.Text(onlyProblems, 160)
		lines := slices.Collect(strings.Lines(text))
		if got := strings.Count(text, "\nnode"); got != rows || len(lines) > rows+25 {
			t.Errorf("got %d rows in %d lines, want %d rows:\n%s", got, len(lines), rows, text)
		}
		if strings.Count(text, " and 95 more\n") != 2 || lines[len(lines)-1] != "500 nodes: 300 ok, 200 failed\n" {
			t.Errorf("the text ends with:\n%s", strings.Join(lines[rows:], ""))
		}
	}
}

func TestTextStaysPlain(t *testing.T) {
	hostile := "\x1b[2J\nforged\t" + strings.Repeat("x", 100000)
	network := newNetwork(t, localnetConfig)
	network.Source = hostile
	network.Controller.ZoneError = hostile
	nodes := healthyNodes(network, 2)
	nodes[0].Answer.Bridge = hostile
	nodes[1].Answer.MappingError = hostile
	text := Diagnose(network, nodes).Text(false, 160)
	if strings.Contains(text, "\x1b") || strings.Contains(text, "\nforged") || len(text) > 10000 {
		t.Errorf("got %d bytes: %.500q", len(text), text)
	}
}
