// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
)

// siteFault is a change at the site or on a node's bridges that concerns one node. Only pings say what it breaks.
type siteFault struct {
	name string
	// cause is what trace has to name for a workload that is cut off.
	cause string
	// inject may single out the workload victim.
	inject func(h worldNode, victim pingedWorkload) (undo func())
}

var siteFaults = []siteFault{
	{"the switch port loses the VLAN", assess.SwitchPort.Text, forNode(worldNode.removeVLAN)},
	{"the switch port receives nothing", assess.SwitchPort.Text, atSwitch("prerouting", "")},
	{"the switch port sends nothing", assess.SwitchPort.Text, atSwitch("postrouting", "")},
	{"the hypervisor filters unicast", assess.MACFilter.Text, forNode(worldNode.filterUnicast)},
	{"the hypervisor filters sources", assess.MACFilter.Text, forNode(worldNode.filterSources)},
	{"the switch blocks one MAC address", assess.MACFilter.Text, atSwitch("prerouting", "ether saddr VICTIM")},
	{"the switch allows one MAC address", assess.MACFilter.Text, atSwitch("prerouting", "ether saddr != VICTIM")},
	{"ARP inspection has lost its bindings", assess.Inspection.Text, atSwitch("prerouting", "arp saddr ip 10.1.192.0/24")},
	{"the switch port drops large frames from the node", assess.SwitchMTU.Text, atSwitch("prerouting", "meta length > 1400")},
	{"the switch port drops large frames to the node", assess.SwitchMTU.Text, atSwitch("postrouting", "meta length > 1400")},
	{"the cable is pulled", assess.UplinkDown.Text, forNode(func(h worldNode) func() {
		h.runInPhys("ip link set " + h.name() + " down")
		return func() { h.runInPhys("ip link set " + h.name() + " up") }
	})},
	{"the uplink is set down", assess.UplinkDown.Text, onNode("ip link set phys0 down", "ip link set phys0 up")},
	{"the uplink's MTU shrinks", "phys0 has MTU 1400", onNode("ip link set phys0 mtu 1400", "ip link set phys0 mtu 1500")},
	{"the uplink leaves the bridge", assess.NoUplink.Text, onNode("ovs-vsctl del-port phys0", "ovs-vsctl add-port br-ex phys0")},
	{"the uplink trunks other VLANs", assess.BridgeVLAN.Text, onNode("ovs-vsctl set Port phys0 trunks=7", "ovs-vsctl clear Port phys0 trunks")},
	{"a flow drops what arrives", assess.BridgeFlow.Text, droppingFlow("in_port=phys0")},
	{"a flow drops everything", assess.BridgeFlow.Text, droppingFlow("table=0")},
	{"a flow drops one workload", assess.BridgeFlow.Text, droppingFlow("dl_src=VICTIM")},

	// These cut nobody off from the outside host.
	{"the gateway drops ICMP", "", atSwitch("input", "ip protocol icmp")},
	{"the gateway drops large ICMP", "", atSwitch("input", "ip protocol icmp meta length > 1024")},
	{"the gateway is silent", "", atSwitch("input", "")},
	{"the DHCP server is silent", "", atSwitch("input", "udp dport 67")},
}

func forNode(inject func(worldNode) func()) func(worldNode, pingedWorkload) func() {
	return func(h worldNode, _ pingedWorkload) func() { return inject(h) }
}

// In atSwitch and onNode, the word VICTIM stands for the victim's MAC address.
func atSwitch(hook, match string) func(worldNode, pingedWorkload) func() {
	return func(h worldNode, victim pingedWorkload) func() {
		return h.filterAtSwitch(hook, strings.ReplaceAll(match, "VICTIM", victim.mac.String()))
	}
}

func onNode(script, undo string) func(worldNode, pingedWorkload) func() {
	return func(h worldNode, victim pingedWorkload) func() {
		h.runOnNode(h.node, "sh", "-ec", strings.ReplaceAll(script, "VICTIM", victim.mac.String()))
		return func() { h.runOnNode(h.node, "sh", "-ec", undo) }
	}
}

func droppingFlow(match string) func(worldNode, pingedWorkload) func() {
	return onNode("ovs-ofctl add-flow br-ex cookie=7,"+match+",actions=drop", "ovs-ofctl del-flows br-ex cookie=7/-1")
}
