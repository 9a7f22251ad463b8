// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"slices"
)

// These causes are on the node.
var (
	NoUplink       = Candidate{"no-uplink", "the node's bridge has no uplink", "add the node's network card or bond to the bridge"}
	UplinkDown     = Candidate{"uplink-down", "the node's uplink is down", "check the uplink's cable and switch port, and that the device is up"}
	UplinkUnusable = Candidate{"uplink-unusable", "the uplink's device is missing, or Open vSwitch can't use it or its bridge", "check the device's name (ovs-vsctl show), that the bridge has the datapath_type of br-int, and the log of ovs-vswitchd"}
	UplinkMTU      = Candidate{"uplink-mtu", "the MTU of the node's uplink is too small", "raise the MTU of the uplink and of its switch port, or lower the network's mtu"}
	BridgeVLAN     = Candidate{"bridge-vlan", "a port of the node's bridge has a wrong VLAN setting", "check tag, trunks and vlan_mode of the uplink (ovs-vsctl list Port)"}
	BridgeFlow     = Candidate{"bridge-flow", "a flow or filter on the node drops the frames", "follow a frame through the bridges (ovs-appctl ofproto/trace)"}
	Stalled        = Candidate{"switch-stalled", "ovs-vswitchd or ovn-controller has stopped working", "see their logs, and check that br-int has a patch port to the bridge"}
)

// These causes are at the site.
var (
	SwitchPort  = Candidate{"switch-port", "the node's switch port lacks the VLAN or is blocked", "check that the node's switch port has the VLAN, and forwards"}
	GatewayDown = Candidate{"gateway-down", "the gateway is down or cut off", "check whether others can reach the gateway"}
	MACFilter   = Candidate{"mac-filter", "MAC filtering by a hypervisor or switch port", "let the node's port use any MAC address (on vSphere: MAC learning or promiscuous mode, and forged transmits), and raise its limit on MAC addresses"}
	MACInUse    = Candidate{"mac-in-use", "another host has the same MAC address", "look the MAC address up in the switches' tables, and switch off or change the other host"}
	Inspection  = Candidate{"arp-inspection", "a switch or router rejects the IP address, as ARP inspection does without a binding", "check the switch's DHCP snooping bindings, and that the address belongs to this VLAN"}
	OtherSubnet = Candidate{"other-subnet", "the VLAN has another subnet in the node's rack", "keep the VM in its rack with a nodeSelector"}
	Renumbered  = Candidate{OtherSubnet.Name, "the VLAN has got another subnet, or the node's switch port another VLAN", "if the new subnet is intended, restart the workloads or their DHCP clients; otherwise correct the switch port"}
	EditedVLAN  = Candidate{"edited-vlan", "an edit of the NAD has moved the running workloads to a VLAN or physical network that doesn't have their gateway", "check that the edit was intended, and that the switch ports have the new VLAN; if it was a mistake, correct vlanID or physicalNetworkName in the NAD; if the new VLAN has another subnet, restart the workloads"}
	SwitchMTU   = Candidate{"switch-mtu", "the MTU of a switch port on the way is too small", "raise the MTU of the switch ports, or lower the network's mtu"}
	GatewayMTU  = Candidate{"gateway-mtu", "the gateway's MTU is too small", "check the MTU of the gateway's interface"}
	HostMTU     = Candidate{"host-mtu", "that host's own MTU is smaller", "check the MTU of that host's interface"}
	HostDown    = Candidate{"host-down", "that host is switched off", "check whether others can reach that host"}
	HostFilter  = Candidate{"host-filter", "that host ignores the requests", "check that host's firewall and its subnet mask"}
	WrongRouter = Candidate{"wrong-router", "no host has the gateway's address", "check the gateway's address in the DHCP scope or static range"}
	SwitchPath  = Candidate{"switch-path", "the VLAN is interrupted beyond the node's switch", "check the VLAN on the links between the switches"}
	Reflection  = Candidate{"reflection", "the switch sends the node's broadcasts back to it", "turn off hairpin mode (reflective relay) on the node's switch port; if it is off, look for a loop, or for bonded links that the switch doesn't treat as one port"}
)

// These causes keep a client from getting a lease, or the right one.
var (
	SecondServer = Candidate{"second-server", "a second DHCP server, such as a home router, answers on the VLAN", "look up the wrong server's MAC address in the switches' tables, disconnect it or turn on DHCP snooping, and restart the workloads that have its leases; if both servers are intended, let them name the same gateway, or route between their subnets"}
	ServerDown   = Candidate{"server-down", "the DHCP server or its relay is down, or doesn't serve this VLAN", "check that the DHCP server is running, and that its relay serves this network"}
	OtherAddress = Candidate{Name: "other-address", Text: "the DHCP server has another address for this client, as after a change of a reservation or pool, or after its expired address went to another client"}
	NoAddress    = Candidate{"no-address", "the DHCP server serves only known MAC addresses, its pool is full, or a reserved address is still leased to a former client", "register the MAC address with the server, or enlarge its pool"}
)

// These causes are those of a layer2 network.
var (
	Tunnel        = Candidate{"tunnel", "the tunnel to the active gateway node is broken", "check the tunnels to that node; firewalls must allow UDP port 6081"}
	GatewayUplink = Candidate{"gateway-uplink", "the active gateway node doesn't reach the physical network", "check the active gateway node's uplink and switch port"}
	ReturnRoute   = Candidate{"return-route", "the physical network has no route back", "check your router's route to the network's subnet"}
)

// These are the causes that several networks of a node can share.
var (
	missingUplinkCauses = []Candidate{NoUplink, UplinkDown, UplinkUnusable}
	nodeCauses          = append([]Candidate{UplinkMTU, BridgeVLAN, BridgeFlow, Stalled}, missingUplinkCauses...)
	switchPortCauses    = []Candidate{SwitchPort, MACFilter, Reflection}
)

// runningServerCauses show that the DHCP server answers, so a silent gateway is not in the way to it.
var runningServerCauses = []Candidate{NoAddress, OtherAddress}

func (c Cause) isAmong(candidates []Candidate) bool {
	return slices.ContainsFunc(candidates, func(other Candidate) bool { return other.Name == c.Name })
}

// MeasuredCauses are those whose names an entry can have.
var MeasuredCauses = []Candidate{
	NoUplink, UplinkDown, UplinkUnusable, UplinkMTU, BridgeVLAN, BridgeFlow, Stalled,
	SwitchPort, GatewayDown, MACFilter, MACInUse, Inspection, SwitchMTU, GatewayMTU,
	HostMTU, HostDown, HostFilter, WrongRouter, SwitchPath, Reflection, SecondServer, EditedVLAN,
	Tunnel, GatewayUplink, ReturnRoute,
}

// Candidate is a fault that would explain a finding.
type Candidate struct {
	Name   string `json:"name"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
}

// WithCauses returns a finding with further causes, and their remedies.
func WithCauses(f Finding, causes ...Candidate) Finding {
	for _, c := range causes {
		f.Causes = append(slices.Clip(f.Causes), Cause{Name: c.Name, Text: c.Text})
		f.Remedies = append(slices.Clip(f.Remedies), Remedy{Cause: c.Name, Text: c.Remedy})
	}
	return f
}

// NoCandidate stands for the causes if no known one fits. next says what to look at.
func NoCandidate(next string) Candidate {
	return Candidate{Name: UnknownCause.Name, Text: UnknownCause.Text, Remedy: next}
}
