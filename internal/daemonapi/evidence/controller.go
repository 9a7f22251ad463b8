// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
)

// GrantReview is the controller's answer to a GrantRequest.
type GrantReview struct {
	// Refusal is as Controller.RequestRefusal.
	Refusal *string `json:"refusal,omitempty"`
	// LacksGrant says that the namespace doesn't have such a grant yet.
	LacksGrant bool `json:"lacksGrant,omitempty"`
	// IsGranted says that it has one. Neither is set while a grant needs correcting.
	IsGranted bool `json:"isGranted,omitempty"`
	// Subnets are those that the network's grants name.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Gateways are those that the grants name.
	Gateways []netip.Addr `json:"gateways,omitempty"`
}

// Controller is what the controller knows. Its errors are texts, "" for none.
type Controller struct {
	// Dependencies is the state of what the controller depends on.
	Dependencies dependency.States `json:"dependencies,omitempty"`
	// Unchecked lists the checks that the daemon can't make as it is set up.
	Unchecked []dependency.Unchecked `json:"unchecked,omitempty"`
	// Leads and IsStandby say whether the controller is the one that writes the rows.
	Leads     bool `json:"leads,omitempty"`
	IsStandby bool `json:"isStandby,omitempty"`
	// Behind says why the leader's rows may be out of date although its dependencies work.
	Behind string `json:"behind,omitempty"`
	// NorthboundError and SouthboundError say why a database can't be reached.
	NorthboundError string `json:"northboundError,omitempty"`
	SouthboundError string `json:"southboundError,omitempty"`
	// Busy says that the controller did not get to look at the attachment. The fields
	// below are then unknown.
	Busy bool `json:"busy,omitempty"`
	// ZoneError says that the controller changes no rows, since its zone has no node.
	ZoneError string `json:"zoneError,omitempty"`
	// Problems and NADProblems are what is wrong with the attachment and with its NAD: messages by reason.
	Problems    map[string]string `json:"problems,omitempty"`
	NADProblems map[string]string `json:"nadProblems,omitempty"`
	// Advisories are problems in spite of which the attachment works.
	Advisories map[string]string `json:"advisories,omitempty"`
	// RequestRefusal says why no grant would allow the question's Request; "" if one would. It is nil if that wasn't checked.
	RequestRefusal *string `json:"requestRefusal,omitempty"`
	// IsGranted says that the present grants allow that Request.
	IsGranted bool `json:"isGranted,omitempty"`
	// GrantedSubnets are those that the network's grants name. They come only with the answer to a Request.
	GrantedSubnets []netip.Prefix `json:"grantedSubnets,omitempty"`
	// Audit has an item for each of the requests in an AuditQuestion.
	Audit []GrantReview `json:"audit,omitempty"`
	// Proposal is the grant that the pod's namespace lacks for that Request; nil if none would help.
	Proposal *granttext.Proposal `json:"proposal,omitempty"`
	// PodUnseen says that the controller's source of objects has not shown it the pod with an attachment.
	PodUnseen bool `json:"podUnseen,omitempty"`
	// Port is the logical switch port, nil if there is none.
	Port *Port `json:"port,omitempty"`
	// Policies are the MultiNetworkPolicies that select the pod on this network.
	Policies []Policy `json:"policies,omitempty"`
	// UndeclaredPorts maps a policy's name to its named ports that no destination pod declares, such as "Ingress tcp/http".
	UndeclaredPorts map[string][]string `json:"undeclaredPorts,omitempty"`
	// ObjectProblems are those of the first few policies and grants that may be meant for the attachment.
	ObjectProblems []ObjectProblem `json:"objectProblems,omitempty"`
	// Uplink is nil unless the question has an Overlay, and the controller a southbound database. It is known
	// even if the controller is Busy.
	Uplink *Uplink `json:"uplink,omitempty"`
	// Zones is set for a layer2 network with a zone on each node.
	Zones *Zones `json:"zones,omitempty"`
	// PluginType is the type of the networks that the installation serves.
	PluginType string `json:"pluginType,omitempty"`
	// OtherWorkloads are a few on the network's VLAN or overlay that have got a lease or reach the site, each on a different node.
	OtherWorkloads []OtherWorkload `json:"otherWorkloads,omitempty"`
	// SegmentUnused says that no other workload is attached there. It is false if that is not known.
	SegmentUnused bool `json:"segmentUnused,omitempty"`
	// UnmappedGateways are the gateway nodes that the controller passes over, since they lack the bridge mapping.
	UnmappedGateways []string `json:"unmappedGateways,omitempty"`
	// Network is nil unless the question has one.
	Network *ControllerNetwork `json:"network,omitempty"`
}

// Uplink is what OVN's southbound database has about the way from a layer2 network's router to the site.
type Uplink struct {
	// Error says why the fields below are unknown.
	Error string `json:"error,omitempty"`
	// Gateways are the gateway nodes that OVN has a chassis for, the preferred one first.
	Gateways []GatewayNode `json:"gateways,omitempty"`
	// HopMAC is the MAC address that the router has learned for Overlay.Hop; "" for none.
	HopMAC string `json:"hopMAC,omitempty"`
	// RouterNode is set if the router is in the zone of another node. Only its controller knows HopMAC, and whether the router works.
	RouterNode string `json:"routerNode,omitempty"`
}

// GatewayNode is a node that can have an uplink's port.
type GatewayNode struct {
	// Name is the host name of its chassis.
	Name string `json:"name"`
	// Active says that it has the port now.
	Active bool `json:"active,omitempty"`
	// PhysicalNetworks are those that it has a bridge mapping for.
	PhysicalNetworks []string `json:"physicalNetworks,omitempty"`
}

// Port is a row of OVN's table Logical_Switch_Port, and where the port is bound.
type Port struct {
	Name         string   `json:"name"`
	Addresses    []string `json:"addresses"`
	PortSecurity []string `json:"portSecurity"`
	Disabled     bool     `json:"disabled,omitempty"`
	// Standby says that the row is enabled for a guest that has yet to migrate to it. Disabled is then set too.
	Standby bool `json:"standby,omitempty"`
	// Audited says that the port is in audit mode. PortSecurity is then what it would have otherwise.
	Audited bool `json:"audited,omitempty"`
	// Bound says that a chassis has bound the port. Chassis is its name, if that is known.
	Bound   bool   `json:"bound"`
	Chassis string `json:"chassis,omitempty"`
}

// Policy is a MultiNetworkPolicy. Its name is namespace/name.
type Policy struct {
	Name string `json:"name"`
	// Isolates are the directions, Ingress and Egress, in which only what policies
	// allow can pass. Allows are the directions in which this policy allows something.
	Isolates []string `json:"isolates,omitempty"`
	Allows   []string `json:"allows,omitempty"`
}

// Active returns the gateway node that has the uplink's port; nil for none.
func (u *Uplink) Active() *GatewayNode {
	i := slices.IndexFunc(u.Gateways, func(g GatewayNode) bool { return g.Active })
	if i < 0 {
		return nil
	}
	return &u.Gateways[i]
}

// GatewayNodes returns the names of the gateway nodes that meet a condition.
func (u *Uplink) GatewayNodes(meets func(GatewayNode) bool) (names []string) {
	for _, g := range u.Gateways {
		if meets(g) {
			names = append(names, g.Name)
		}
	}
	return names
}

// Zones says how one zone sees the others on a layer2 network.
type Zones struct {
	// Own is the zone's node.
	Own string `json:"own"`
	// RouterMAC is the MAC address that the router has on the uplink while it is in this zone.
	RouterMAC string `json:"routerMAC,omitempty"`
	// Gateways are the gateway nodes, as their Node objects describe them.
	Gateways []GatewayNode `json:"gateways,omitempty"`
	// Faults say why some nodes can't be reached.
	Faults []string `json:"faults,omitempty"`
}

// ControllerNetwork is the part of the controller's answer that only a NetworkQuestion asks for.
type ControllerNetwork struct {
	// NodePorts are the nodes that have a port of their own on a layer2 network.
	NodePorts []string `json:"nodePorts,omitempty"`
	// WorkloadNodes are the nodes on which a pod or VM is attached to the network.
	WorkloadNodes []string `json:"workloadNodes,omitempty"`
	// NodeSubnets are those that the nodes of a layer3 network have, by all of its NADs and leases.
	NodeSubnets map[string]netip.Prefix `json:"nodeSubnets,omitempty"`
	// SubnetProblems say which items in ipam.relay.nodeSubnets of the question's NAD don't apply: messages by reason.
	SubnetProblems map[string]string `json:"subnetProblems,omitempty"`
	// UnknownNodes are the names in ipam.relay.nodeSubnets that no Node has.
	UnknownNodes []string `json:"unknownNodes,omitempty"`
	// Static says that the network has ranges for static addresses. Gateway is the IPv4 gateway of one of them.
	Static  bool       `json:"static,omitempty"`
	Gateway netip.Addr `json:"gateway,omitzero"`
}

// ObjectProblem is what the controller has found wrong with an object that is no pod.
type ObjectProblem struct {
	// Kind is the object's kind in the Kubernetes API.
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Reason and Message are those of the object's Event.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Network is the key of a NAD that the object is meant for, and Segment is that NAD's. Each is "" if it is unknown.
	Network string `json:"network,omitempty"`
	Segment string `json:"segment,omitempty"`
}

// SubjectKind returns the kind of subject that a finding about the problem has.
func (p ObjectProblem) SubjectKind() finding.Kind {
	switch {
	case p.Kind == "NetworkGrant", finding.RowOf(p.Reason).Subject == finding.Grant:
		return finding.Grant // The annotation of a user-defined network grants ranges too.
	case p.Kind == "MultiNetworkPolicy", p.Kind == "NetworkQoS", p.Kind == "Namespace":
		return finding.Policy // A namespace configures only the logging of its policies.
	case p.Kind == "Node":
		return finding.Node
	}
	return finding.Network
}

// OtherWorkload is another workload on a segment.
type OtherWorkload struct {
	Node string `json:"node"`
	// HasGotLease says that a DHCP server on the segment has served it.
	HasGotLease bool `json:"hasGotLease,omitempty"`
	// Neighbor is its gateway, or else a DHCP server in its subnet. It is the zero Addr if there is neither, or if the site
	// ignores the nodes' probes.
	Neighbor netip.Addr `json:"neighbor,omitzero"`
	// ReachesSite is the verdict in its entry.
	ReachesSite bool `json:"reachesSite,omitempty"`
}
