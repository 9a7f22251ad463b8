// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import "slices"

// Fault is a change at the site, in the cluster, or on the bridges of node 0. Only traffic says what it breaks.
type Fault string

// These are the faults.
const (
	VLANRemoved          Fault = "the switch port loses the VLAN"
	PortDeaf             Fault = "the switch port receives nothing"
	PortMute             Fault = "the switch port sends nothing"
	UnicastFiltered      Fault = "the hypervisor filters unicast"
	SourcesFiltered      Fault = "the hypervisor filters sources"
	OneMACBlocked        Fault = "the switch blocks one MAC address"
	OneMACAllowed        Fault = "the switch allows one MAC address"
	BindingsLost         Fault = "ARP inspection has lost its bindings"
	LargeFromNodeDropped Fault = "the switch port drops large frames from the node"
	LargeToNodeDropped   Fault = "the switch port drops large frames to the node"
	CablePulled          Fault = "the cable is pulled"
	UplinkSetDown        Fault = "the uplink is set down"
	UplinkShrunk         Fault = "the uplink's MTU shrinks"
	UplinkRemoved        Fault = "the uplink leaves the bridge"
	UplinkTrunksOthers   Fault = "the uplink trunks other VLANs"
	FlowDropsArrivals    Fault = "a flow drops what arrives"
	FlowDropsAll         Fault = "a flow drops everything"
	FlowDropsOne         Fault = "a flow drops one workload"
	GatewayDown          Fault = "the gateway goes down"
	PingsIgnored         Fault = "the gateway begins to ignore pings"
	LargePingsIgnored    Fault = "the gateway begins to ignore large pings"
	ServerDown           Fault = "the DHCP server's host goes down"
	ForeignServer        Fault = "a home router leases its own subnet"
	ServerInSubnet       Fault = "a home router leases the site's subnet"
	GatewayReturns       Fault = "the gateway goes down, and returns with another MAC address"
)

// During these faults, the site's Newcomers start.
const (
	ControllerPaused      Fault = "the controller is paused between a port and its lease"
	NorthdDead            Fault = "ovn-northd is dead"
	NorthdDies            Fault = "ovn-northd dies between a port and its lease"
	ClientIDCloned        Fault = "a clone has a guest's client identifier"
	MACCloned             Fault = "two replicas have one MAC address"
	ServerReplaced        Fault = "a new router with a DHCP server runs beside the old server"
	RouterReturns         Fault = "a home router with its own subnet returns"
	RouterReturnsInSubnet Fault = "a home router with the site's subnet returns"
)

// trueCauses has the name of each fault's cause in findings. The faults that are missing harm no running workload.
var trueCauses = map[Fault]string{
	VLANRemoved: "switch-port", PortDeaf: "switch-port", PortMute: "switch-port",
	UnicastFiltered: "mac-filter", SourcesFiltered: "mac-filter", OneMACBlocked: "mac-filter", OneMACAllowed: "mac-filter",
	BindingsLost:         "arp-inspection",
	LargeFromNodeDropped: "switch-mtu", LargeToNodeDropped: "switch-mtu",
	CablePulled: "uplink-down", UplinkSetDown: "uplink-down", UplinkShrunk: "uplink-mtu", UplinkRemoved: "no-uplink",
	UplinkTrunksOthers: "bridge-vlan",
	FlowDropsArrivals:  "bridge-flow", FlowDropsAll: "bridge-flow", FlowDropsOne: "bridge-flow",
	GatewayDown: "gateway-down", GatewayReturns: "gateway-down",
	ForeignServer: "second-server", ServerInSubnet: "second-server",
}

func (f Fault) isOneOf(faults ...Fault) bool { return slices.Contains(faults, f) }

func (s Site) canHaveFault() bool {
	switch {
	case len(s.Victim.Hosts) == 0 || s.Victim.Node != 0:
		return false
	case s.Fault.HasNewcomers():
		return s.canHaveNewcomers()
	case s.Fault == GatewayReturns: // The filters of the other kinds match the gateway's MAC address.
		return s.Victim.Subnet.Gateway == OrdinaryGateway && s.Family != IPv6
	case s.Fault.isOneOf(GatewayDown, PingsIgnored, LargePingsIgnored):
		return s.Victim.Subnet.IsRouted()
	case s.Fault.isOneOf(ForeignServer, ServerInSubnet): // Without a gateway, a lease of the site's subnet is as good as any.
		return s.Family != IPv6 && s.Victim.Kind == Guest && (s.Fault == ForeignServer || s.Victim.Subnet.IsRouted())
	case s.Fault.isOneOf(BindingsLost, ServerDown):
		return s.Family != IPv6
	}
	return true
}

// isRiskFor reports whether the fault endangers a workload even if its traffic passes.
func (s Site) isRiskFor(w Workload) bool {
	switch s.Fault {
	case ClientIDCloned:
		return w.Name == s.Victim.Name || s.isNewcomer(w)
	case MACCloned:
		return s.isNewcomer(w)
	}
	return s.Fault == ServerDown || s.Fault.HasNewcomers() // Leases will end, may go to the wrong server, or will not be applied.
}

// wouldHarm reports whether the fault would harm an idle NIC if its guest used it. A finding on it is then neither due nor false.
func (s Site) wouldHarm(idle Workload) bool {
	switch s.Fault {
	case OneMACBlocked, FlowDropsOne, ForeignServer, ServerInSubnet:
		return slices.Equal(idle.NIC.MAC, s.Victim.NIC.MAC)
	case GatewayDown, GatewayReturns:
		return idle.Subnet == s.Victim.Subnet
	}
	return trueCauses[s.Fault] != ""
}

// blindSpot returns why a node may be unable to see that the fault harms a workload, or "" if it has to.
func (s Site) blindSpot(w Workload) string {
	isAboutSize := s.Fault.isOneOf(LargeFromNodeDropped, LargeToNodeDropped)
	canPing := func(other Workload) bool {
		return other.Subnet == w.Subnet && other.Node == w.Node && other.Kind != DeniedPod && other.Kind != IdleNIC
	}
	losesPings := w.Subnet.Gateway == PinglessGateway || !slices.ContainsFunc(s.Workloads, canPing)
	switch {
	case s.Fault.isOneOf(CablePulled, UplinkSetDown, UplinkShrunk):
		return ""
	case s.Fault.isOneOf(ForeignServer, ServerInSubnet):
		return "the home router answers, so the node sees only the risk that two servers differ"
	case !w.Subnet.IsRouted():
		return "the subnet has no gateway to ask"
	case isAboutSize && w.Subnet.Gateway == SmallGateway:
		return "the gateway has never taken large packets"
	case isAboutSize && losesPings && (s.Fault == LargeToNodeDropped || s.Family == IPv6):
		return "only pings could test the size, and they are blocked"
	case s.Fault.isOneOf(GatewayDown, GatewayReturns) && s.AnswersUnicast:
		return "a switch answers all ARP requests for the dead gateway"
	case s.Fault == OneMACAllowed && w.Kind == Hypervisor && w.Name == s.Victim.Name:
		return "only a station is harmed, and the node sends nothing in its name"
	}
	return ""
}
