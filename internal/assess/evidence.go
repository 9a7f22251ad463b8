// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Question asks a daemon about one attachment of a pod.
type Question struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	NADKey    string `json:"nadKey"`
	// Interface is the interface that the pod's network selection names for the attachment; "" if it names none.
	Interface string `json:"interface,omitempty"`
	// PhysicalNetwork and VLAN say where the network is outside the node. If
	// PhysicalNetwork is empty, the daemon doesn't look there.
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// Overlay is set for a layer2 network, and then PhysicalNetwork is empty.
	Overlay *Overlay `json:"overlay,omitempty"`
	// IPv6Only says that the network has no IPv4, so that the daemon doesn't look for DHCPv4 servers.
	IPv6Only bool `json:"ipv6Only,omitempty"`
	// StaticOnly says that the network has IPv4 but no DHCPv4 server, so that the daemon doesn't look for one.
	StaticOnly bool `json:"staticOnly,omitempty"`
	// Packet makes the node send a DHCPINFORM and an ICMP echo request from the pod's interface.
	Packet bool `json:"packet,omitempty"`
	// Request asks the controller whether a grant could give the attachment these addresses and privileges. A node that
	// doesn't have the attachment asks who else has the addresses.
	Request *podnet.Static `json:"request,omitempty"`
	// Network is set if the question is about the whole network. Pod is NoPod then.
	Network *NetworkQuestion `json:"network,omitempty"`
	// Audit is set if the question is that of the audit command. The answer then has only its field Audit.
	Audit *AuditQuestion `json:"audit,omitempty"`
}

// Overlay is what the daemons need to know about a layer2 network.
type Overlay struct {
	// Network is its name.
	Network string `json:"network"`
	// Hop is the station on the uplink to which its router sends what is for the DHCP server.
	Hop netip.Addr `json:"hop"`
	// Router is the pods' gateway, and NextHop the router's own. Older commands leave them out.
	Router  netip.Addr `json:"router,omitzero"`
	NextHop netip.Addr `json:"nextHop,omitzero"`
}

// Locate sets the fields that say where the network is.
func (q *Question) Locate(conf *podnet.NetConf) {
	q.IPv6Only = conf.DHCP.IPv6Only()
	q.StaticOnly = conf.DHCP.StaticOnly()
	if router, ok := topology.RouterOf(conf); ok {
		q.Overlay = &Overlay{Network: conf.Name, Hop: router.FirstHop(), Router: router.Gateway.Addr(), NextHop: router.NextHop}
		return
	}
	q.PhysicalNetwork, q.VLAN = conf.PhysicalNetworkName, conf.VLANID
}

// ExpectsServer reports whether the network should have a DHCPv4 server.
func (q Question) ExpectsServer() bool { return !q.IPv6Only && !q.StaticOnly }

// Check returns an error if the question is not valid.
func (q Question) Check() error {
	for field, value := range map[string]string{"namespace": q.Namespace, "pod": q.Pod, "nadKey": q.NADKey} {
		if value == "" || len(value) > 512 {
			return fmt.Errorf("question: field %s: invalid value %q", field, value)
		}
	}
	if len(content.IsPathSegmentName(q.Namespace)) > 0 || len(content.IsPathSegmentName(q.Pod)) > 0 {
		return fmt.Errorf("question: %s/%s is not the name of a pod", q.Namespace, q.Pod)
	}
	if q.VLAN < 0 || q.VLAN > 4094 {
		return errors.New("question: field vlan: must be between 0 and 4094")
	}
	if n := q.Network; n != nil && (n.Offered.Is6() || n.Neighbor.Is6()) {
		return fmt.Errorf("question: field network: offered and neighbor must be IPv4 addresses, but are %q and %q", n.Offered, n.Neighbor)
	}
	if o := q.Overlay; o != nil && (o.Network == "" || !o.Hop.Is4()) {
		return fmt.Errorf("question: field overlay: needs a network and an IPv4 hop, but has %q and %q", o.Network, o.Hop)
	}
	return nil
}

// Node is what the daemon of the pod's node knows. Its errors are texts, "" for none.
type Node struct {
	Name string `json:"name"`
	// Unprivileged says which privileges the daemon lacks to attach pods.
	Unprivileged string `json:"unprivileged,omitempty"`
	// PluginError says why the container runtime doesn't find the CNI plugin.
	PluginError string `json:"pluginError,omitempty"`
	// VSwitchError says why Open vSwitch can't be used. MappingError says why the
	// physical network has no bridge.
	VSwitchError string `json:"vswitchError,omitempty"`
	MappingError string `json:"mappingError,omitempty"`
	Bridge       string `json:"bridge,omitempty"`
	// OVNVersion is that of the node's ovn-controller, such as "26.03.1"; "" if the daemon doesn't say.
	OVNVersion string `json:"ovnVersion,omitempty"`
	// UserspaceOVSVersion is that of the node's ovs-vswitchd if it runs the userspace datapath, and otherwise "".
	UserspaceOVSVersion string `json:"userspaceOVSVersion,omitempty"`
	// Ports says how full the network's VLAN is on the node; nil if the daemon doesn't say.
	Ports *PortUsage `json:"ports,omitempty"`
	// Attached says that an ADD has succeeded, and that no DEL has come since.
	Attached bool `json:"attached,omitempty"`
	// PhysicalNetwork and VLAN are those that the NAD had at that ADD.
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// FollowsEdit says that the daemon has since moved the attachment to the physical network and VLAN in the Question.
	FollowsEdit bool `json:"followsEdit,omitempty"`
	// MovedFrom is where the attachment was before the last edit of its physical network or VLAN; nil if there was none. For a
	// question about a whole network, it is that of any attachment.
	MovedFrom *uplink.Settings `json:"movedFrom,omitempty"`
	// Topology is that of the NAD at that ADD; "" for localnet.
	Topology string `json:"topology,omitempty"`
	// VF says whether that ADD has borrowed a virtual function from vfio-pci to ask the DHCP server, and why. It is
	// empty if there was no such choice.
	VF string `json:"vf,omitempty"`
	// Address is the current address of the pod or its guest, the zero Prefix for none.
	Address netip.Prefix `json:"address,omitzero"`
	// LacksSubnetRoute says that a pod has that address, but that none of its routing tables has a route for the subnet.
	LacksSubnetRoute bool `json:"lacksSubnetRoute,omitempty"`
	// Check is the result of a CNI CHECK, and Lease the current lease. Dropped is another address that a guest has
	// lately used. Each is nil if there is none, or if the daemon is of a version that doesn't say.
	Check   *Check   `json:"check,omitempty"`
	Lease   *Lease   `json:"lease,omitempty"`
	Dropped *Dropped `json:"dropped,omitempty"`
	// RenewalError says why the node could not send the last request to renew a lease, if it couldn't.
	RenewalError string `json:"renewalError,omitempty"`
	// Forwarded is nil unless port security has lately dropped packets that the attachment forwards.
	Forwarded *Forwarded `json:"forwarded,omitempty"`
	// Drops lists what port security and the node's filters have dropped. It is nil only if the pod is not attached, or if the
	// daemon is of a version that doesn't say. Otherwise it supersedes Dropped and Forwarded.
	Drops []Drop `json:"drops,omitzero"`
	// Holders has the addresses of Drops, WouldDrop and the question's Request for which the node has asked on the segment. The
	// value is the MAC address of another host that has answered, or "".
	Holders map[netip.Addr]string `json:"holders,omitempty"`
	// Audit answers an AuditQuestion. It is nil if the daemon is too old for that.
	Audit []AuditedPort `json:"audit,omitzero"`
	// DropsUnsettled says that frames were dropped, but that it is too early to say whether that matters.
	DropsUnsettled bool `json:"dropsUnsettled,omitempty"`
	// WouldDrop describes the frames that pass only because the port is in audit mode.
	WouldDrop []Drop `json:"wouldDrop,omitempty"`
	// SamplingError says why the node can't see which of the attachment's frames port security drops.
	SamplingError string `json:"samplingError,omitempty"`
	// FilterError says why the attachment lacks some of the node's nftables rules.
	FilterError string `json:"filterError,omitempty"`
	// Unpoliced says that the attachment's interface on the node has no filter that limits the rate of what the pod sends.
	Unpoliced bool `json:"unpoliced,omitempty"`
	// Bottleneck is nil unless the attachment's largest packets can't leave the node.
	Bottleneck *Bottleneck `json:"bottleneck,omitempty"`
	// NodePorts is nil unless the question asks for packets, and the bridge diverts some ports or can't be read.
	NodePorts *NodePorts `json:"nodePorts,omitempty"`
	// StationsUnseen says that the NIC is granted stations, but that the node can't see their DHCP messages.
	StationsUnseen bool `json:"stationsUnseen,omitempty"`
	// Add is the last ADD since the daemon started, nil if there was none.
	Add *Add `json:"add,omitempty"`
	// Gateway is the reply to an ARP request from the pod's own address to the next hop, Inform that to a
	// DHCPINFORM, and Echo that to an ICMP echo request to the next hop. Each is nil if no request was sent.
	Gateway *Reply `json:"gateway,omitempty"`
	Inform  *Reply `json:"inform,omitempty"`
	Echo    *Reply `json:"echo,omitempty"`
	// OtherHolder has the MAC address of another host that answers for the attachment's address, if there is one. Its Error says
	// why the node could not ask. LeaseHolder is the reply to a DHCPINFORM from a pod on the VLAN; it is nil unless no
	// server has answered the node, and some workload there has a lease.
	OtherHolder *Reply `json:"otherHolder,omitempty"`
	LeaseHolder *Reply `json:"leaseHolder,omitempty"`
	// Reachability is the result of a test of the way to the site. Daemons up to v0.5.0 report only Gateway and Site.
	Reachability *Reachability `json:"reachability,omitempty"`
	// Site is the reply to that test, or nil if it has shown nothing.
	Site *Reply `json:"site,omitempty"`
	// SiteUntested says why that test could not be finished.
	SiteUntested string `json:"siteUntested,omitempty"`
	// Servers are the DHCP servers that answer on the network now.
	Servers Servers `json:"servers"`
	// Elsewhere are the servers on other VLANs of the physical network, by VLAN, 0 for
	// untagged frames. The daemon looks there only if nobody answers on the network itself.
	Elsewhere map[int]Servers `json:"elsewhere,omitempty"`
	// Network is nil unless the question has one, and the daemon is of a version that knows it.
	Network *NodeNetwork `json:"network,omitempty"`
}

// Check is the result of a CNI CHECK.
type Check struct {
	// Error is the first difference that was found, "" for none.
	Error string `json:"error,omitempty"`
	// Part says where the difference is, "" if it is in none of the parts below.
	Part string `json:"part,omitempty"`
}

// Values of Check.Part.
const (
	PartInterface = "interface" // either end of the veth pair, or the virtual function
	PartAddress   = "address"   // a missing address that the node daemon restores at a renewal
	PartPort      = "port"      // in Open vSwitch
	PartBinding   = "binding"   // by ovn-controller
)

// Lease is what the node knows about a lease. Unlike the annotation, it follows every renewal.
type Lease struct {
	// Expires and Renews are zero unless the node renews the lease itself.
	Expires time.Time `json:"expires,omitzero"`
	Renews  time.Time `json:"renews,omitzero"`
	// Stored says that a virtual machine has started on its stored lease, and that no server was seen to confirm it.
	Stored bool `json:"stored,omitempty"`
}

// Dropped is an address from which port security doesn't let a guest send, and when that was last reported.
type Dropped struct {
	Address netip.Addr `json:"address"`
	Time    time.Time  `json:"time"`
}

// Reply is the result of a request.
type Reply struct {
	// From are the stations that answered. MAC is the one in the answer to an ARP request.
	From []netip.Addr `json:"from,omitempty"`
	MAC  string       `json:"mac,omitempty"`
	// Error says why there is no answer.
	Error string `json:"error,omitempty"`
	// Unsent is set if the request has not left the pod. It says what has kept it there: "firewall", "route", "address",
	// "interface" or "other". Older daemons leave it out.
	Unsent string `json:"unsent,omitempty"`
	// SilentServer is the server of the pod's lease, if it is in the pod's subnet and has not answered a DHCPINFORM.
	SilentServer netip.Addr `json:"silentServer,omitzero"`
}

// Servers are DHCP servers that answer on a network.
type Servers struct {
	Servers []Server `json:"servers,omitempty"`
	// Error says why nobody could be asked.
	Error string `json:"error,omitempty"`
}

// Server is a DHCP server. Offer is the address that it offers to a new client, with
// the length of the subnet; the zero Prefix if it offers none.
type Server struct {
	Address netip.Addr   `json:"address"`
	Offer   netip.Prefix `json:"offer,omitzero"`
	// Gateway is the next hop of the offer's default route; the zero Addr for none.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// MTU is the offer's option 26; 0 for none. Only the answer to a NetworkQuestion has it.
	MTU int `json:"mtu,omitempty"`
}

// Add is an ADD that has failed, has succeeded, or is under way.
type Add struct {
	UID   types.UID `json:"uid,omitempty"`
	Began time.Time `json:"began"`
	// Step is the last step that was begun; "" if there was none.
	Step string `json:"step,omitempty"`
	// MAC is the attachment's MAC address; "" if no step was begun.
	MAC string `json:"mac,omitempty"`
	// Ended is zero while the ADD is under way.
	Ended time.Time `json:"ended,omitzero"`
	// Error says why the ADD has failed.
	Error string `json:"error,omitempty"`
	// ReportedOnPod says whether Error quotes problems that the controller has reported on the pod. It is nil
	// if no step has ended the ADD, or if the daemon is of a version that doesn't say.
	ReportedOnPod *bool `json:"reportedOnPod,omitempty"`
	// InvalidSelection says whether the pod's network selection has to be corrected. It is nil if the ADD has not
	// ended, or if the daemon is of a version that doesn't say.
	InvalidSelection *bool `json:"invalidSelection,omitempty"`
	// InvalidConfig says that the ADD was refused before its first step, because of a mistake in the pod's annotations or in
	// a network that they name.
	InvalidConfig bool `json:"invalidConfig,omitempty"`
	// NodeFull says that the ADD was refused because of the node's port limit.
	NodeFull bool `json:"nodeFull,omitempty"`
	// VF is as in Node.
	VF string `json:"vf,omitempty"`
	// Leased is how long it took to get the lease, 0 if there is none.
	Leased time.Duration `json:"leased,omitempty"`
	// DHCP is the last exchange in which no server gave a lease, even if it was that of an earlier ADD.
	DHCP *Exchange `json:"dhcp,omitempty"`
}

// Exchange is a DHCP exchange that led to no lease.
type Exchange struct {
	// Refusals counts NAKs; Refusal is the last one.
	Refusals int    `json:"refusals,omitempty"`
	Refusal  string `json:"refusal,omitempty"`
	// Conflict describes the last address that was declined.
	Conflict string `json:"conflict,omitempty"`
	// Mismatch says what a server has offered in place of the address that the pod requests.
	Mismatch string `json:"mismatch,omitempty"`
	// Received counts the frames of any kind that came in meanwhile.
	Received uint64 `json:"received"`
	// Former is the address that the client has had on the network before, if any.
	Former netip.Addr `json:"former,omitzero"`
}

// Steps of an ADD that a diagnosis depends on.
const (
	StepCheckSite    = "check site"
	StepAwaitGrant   = "await grant"
	StepClaimStatic  = "claim static addresses"
	StepAwaitOVN     = "await OVN"
	StepAcquireLease = "acquire lease"
	StepCheckMAC     = "check MAC"
	StepAcquireIPv6  = "acquire IPv6 address"
	StepAwaitAddress = "await address"
	StepLast         = "close record"
)

// Controller is what the controller knows. Its errors are texts, "" for none.
type Controller struct {
	// NorthboundError and SouthboundError say why a database can't be reached.
	NorthboundError string `json:"northboundError,omitempty"`
	SouthboundError string `json:"southboundError,omitempty"`
	// Busy says that the controller did not get to look at the attachment. The fields
	// below are then unknown.
	Busy bool `json:"busy,omitempty"`
	// ZoneError says that the controller changes no rows, since its zone has no node.
	ZoneError string `json:"zoneError,omitempty"`
	// Problems and NADProblems are what is wrong with the attachment and with its NAD: messages by reason. Older
	// controllers include the pod's other attachments, and the Advisories.
	Problems    map[string]string `json:"problems,omitempty"`
	NADProblems map[string]string `json:"nadProblems,omitempty"`
	// Advisories are problems in spite of which the attachment works.
	Advisories map[string]string `json:"advisories,omitempty"`
	// RequestRefusal says why no grant would allow the question's Request; "" if one would. It is nil if that wasn't checked.
	RequestRefusal *string `json:"requestRefusal,omitempty"`
	// GrantedSubnets are those that the network's grants name. They come only with the answer to a Request.
	GrantedSubnets []netip.Prefix `json:"grantedSubnets,omitempty"`
	// Audit has an item for each of the requests in an AuditQuestion, unless the controller is too old for that.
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
	// PluginType is the type of the networks that the installation serves. Older controllers leave it out.
	PluginType string `json:"pluginType,omitempty"`
	// OtherWorkloads are a few on the network's VLAN or overlay that have got a lease or reach the site, each on a different node.
	OtherWorkloads []OtherWorkload `json:"otherWorkloads,omitempty"`
	// SegmentUnused says that no other workload is attached there. It is false if that is not known.
	SegmentUnused bool `json:"segmentUnused,omitempty"`
	// UnmappedGateways are the gateway nodes that the controller passes over, since they lack the bridge mapping.
	UnmappedGateways []string `json:"unmappedGateways,omitempty"`
	// Network is nil unless the question has one, and the controller is of a version that knows it.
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

// Evidence is everything that was found out about one attachment.
type Evidence struct {
	Question
	// Subject is the pod, nil if there is none.
	Subject *corev1.Pod
	// PluginType is the type of the CNI plugin whose networks are served.
	PluginType string
	// NADConfig is the spec.config of the NAD. NADError says why there is none, or why the user may not read it.
	NADConfig string
	NADError  error
	// NADOwner is the name of the ClusterUserDefinedNetwork that controls the NAD, "" for none.
	NADOwner string
	// NADResource is the resource of ours that the NAD names, rightly or not. It is "" for none.
	NADResource corev1.ResourceName
	// Placement is set if the pod AwaitsPlacement.
	Placement *Placement
	// SiblingNADs has the spec.config of the other NADs of the network, by namespace/name. A remedy must change them alike.
	SiblingNADs map[string]string
	// ClusterNodes are all Nodes, if a remedy may grant addresses. None grants theirs or their pods'.
	ClusterNodes []*corev1.Node
	// LacksVirtualMachine says that the pod's guest is known to have no VirtualMachine that a remedy could patch.
	LacksVirtualMachine bool
	// Events are warnings on the pod, the newest last, each as "reason: message".
	Events []string
	// EventFacts has the annotation ovn-dhcp-ipam/facts of each of Events, or "" for one without it. It may be nil.
	EventFacts []string
	// Node and Controller are nil if they did not answer; NodeError and ControllerError
	// say why. It may be that the user may not ask them.
	Node            *Node
	NodeError       error
	Controller      *Controller
	ControllerError error
	// Compared has the answers of a few nodes to a question about the whole network. They are asked only if the attachment has
	// no address, and no DHCP server answers its node. That node may be among them.
	Compared []*Node
	// WorkingNode is another node on which the peer of Node.Reachability has just answered what it doesn't answer here: any
	// request, or a larger packet. It is "" if none is known.
	WorkingNode string
}
