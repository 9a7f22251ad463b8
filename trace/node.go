// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Node is what the daemon of the pod's node knows. Its errors are texts, "" for none.
type Node struct {
	Name string `json:"name"`
	// DisabledObservers names the observers that are turned off on the node. With "trace" among them, the other fields are empty.
	DisabledObservers []string `json:"disabledObservers,omitempty"`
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
	// Topology is that of the NAD at that ADD; "" for localnet.
	Topology string `json:"topology,omitempty"`
	// VF says whether that ADD has borrowed a virtual function from vfio-pci to ask the DHCP server, and why. It is
	// empty if there was no such choice.
	VF string `json:"vf,omitempty"`
	// Address is the current address of the pod or its guest, the zero Prefix for none.
	Address netip.Prefix `json:"address,omitzero"`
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
	// why the node could not ask. LeaseHolder is the reply to a DHCPINFORM from another pod on the VLAN; it is nil unless no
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

// Lease is what the node knows about a lease. Unlike the annotation, it follows every renewal.
type Lease struct {
	// Expires and Renews are zero unless the node renews the lease itself.
	Expires time.Time `json:"expires,omitzero"`
	Renews  time.Time `json:"renews,omitzero"`
	// Stored says that a virtual machine has started on its stored lease, and that no server was seen to confirm it.
	Stored bool `json:"stored,omitempty"`
}

// Reply is the result of a request.
type Reply struct {
	// From are the stations that answered. MAC is the one in the answer to an ARP request.
	From []netip.Addr `json:"from,omitempty"`
	MAC  string       `json:"mac,omitempty"`
	// Error says why there is no answer.
	Error string `json:"error,omitempty"`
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
}

// NodeNetwork is the part of a node's answer that only a NetworkQuestion asks for.
type NodeNetwork struct {
	// Uplinks are the ports by which the mapped bridge reaches the physical network.
	Uplinks []Device `json:"uplinks,omitempty"`
	// Tunnel is the device that carries the tunnels, nil if there are none. They add TunnelOverhead bytes to a packet.
	Tunnel         *Device `json:"tunnel,omitempty"`
	TunnelOverhead int     `json:"tunnelOverhead,omitempty"`
	// UplinkError and TunnelError say why these are unknown.
	UplinkError string `json:"uplinkError,omitempty"`
	TunnelError string `json:"tunnelError,omitempty"`
	// Neighbors are the hosts that have answered on the VLAN: the question's Neighbor, or on a network without IPv4
	// the routers and a DHCPv6 server. NeighborError says why none could be asked.
	Neighbors     []netip.Addr `json:"neighbors,omitempty"`
	NeighborError string       `json:"neighborError,omitempty"`
	// HasLeases says that a pod or VM on the node has a lease on the network.
	HasLeases bool `json:"hasLeases,omitempty"`
}

// Device is a network device of a node, or a bond of devices.
type Device struct {
	Name string `json:"name"`
	// MTU is 0 if it is unknown.
	MTU  int  `json:"mtu,omitempty"`
	Down bool `json:"down,omitempty"`
}

// NodePorts lists the ports, such as "30080/TCP", whose packets from the physical network never reach a localnet network,
// because another program's flows on the bridge take them. OVN-Kubernetes does that for the node ports of Services.
//
// In its local gateway mode, it does so only for Services with externalTrafficPolicy Local and a host-network endpoint on
// the node.
type NodePorts struct {
	Diverted []string `json:"diverted,omitempty"`
	// Listening are those of them on which the pod listens. The node can't see the sockets of a guest.
	Listening []string `json:"listening,omitempty"`
	// Error says why the flows or the sockets can't be read.
	Error string `json:"error,omitempty"`
}

// Bottleneck is a device of the node that is too small for an attachment's packets.
type Bottleneck struct {
	Device Device `json:"device"`
	// Overhead is the number of bytes that a tunnel adds, and MTU is the attachment's.
	Overhead int `json:"overhead,omitempty"`
	MTU      int `json:"mtu"`
}

// Reachability is the result of a node's test of the way to the site.
type Reachability struct {
	// Verdict is reachable, unreachable or unknown.
	Verdict string `json:"verdict"`
	// Reason is that of the Event about the fault; "" for none.
	Reason   string `json:"reason,omitempty"`
	Evidence string `json:"evidence"`
	// Causes are all faults that fit what the node has seen.
	Causes []Cause `json:"causes,omitempty"`
	// Peer is the host that was asked. Silent says that it hasn't answered.
	Peer   netip.Addr `json:"peer,omitzero"`
	Silent bool       `json:"silent,omitempty"`
	// Passes is the size of the largest packet that was answered; 0 if that is unknown.
	Passes int `json:"passes,omitempty"`
	// LosesPings says that the peer has answered only ARP.
	LosesPings bool `json:"losesPings,omitempty"`
	// IsOwn says that the probes went through the attachment's own port.
	IsOwn bool `json:"isOwn,omitempty"`
}

// Cause is a fault that would explain a finding.
type Cause struct {
	Name   string `json:"name"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
}

// These are the values of Check.Part.
const (
	PartInterface = evidence.PartInterface
	PartAddress   = evidence.PartAddress
	PartPort      = evidence.PartPort
	PartBinding   = evidence.PartBinding
)

// These are the steps of an ADD that a diagnosis depends on.
const (
	StepCheckSite    = evidence.StepCheckSite
	StepAwaitGrant   = evidence.StepAwaitGrant
	StepClaimStatic  = evidence.StepClaimStatic
	StepAwaitOVN     = evidence.StepAwaitOVN
	StepAcquireLease = evidence.StepAcquireLease
	StepCheckMAC     = evidence.StepCheckMAC
	StepAcquireIPv6  = evidence.StepAcquireIPv6
	StepAwaitAddress = evidence.StepAwaitAddress
	StepLast         = evidence.StepLast
)

// Drop describes the frames of an attachment that were dropped for one reason.
type Drop struct {
	// Reason is as in the metric ovn_dhcp_ipam_node_dropped_frames_total.
	Reason string `json:"reason"`
	// Frames is a lower bound, because only a part of a flood is counted.
	Frames uint64 `json:"frames"`
	// Last is when the node last noticed such a frame. Ended says that this is about a minute ago or more.
	Last  time.Time `json:"last"`
	Ended bool      `json:"ended,omitempty"`
	// Samples describes a few of the frames, the newest last. Some reasons have none.
	Samples []Frame `json:"samples,omitempty"`
	Cause   string  `json:"cause"`
	Remedy  string  `json:"remedy"`
	// Request is what the grant in Remedy is for; nil if it proposes none that the controller could refuse.
	Request *podnet.Static `json:"request,omitempty"`
}

// Frame holds the addresses of a frame.
type Frame struct {
	SourceMAC      string `json:"sourceMAC"`
	DestinationMAC string `json:"destinationMAC"`
	Tagged         bool   `json:"tagged,omitempty"`
	VLAN           int    `json:"vlan,omitempty"`
	Protocol       string `json:"protocol"`
	// Source and Destination are the zero Addr unless the frame is IP or ARP.
	Source      netip.Addr `json:"source,omitzero"`
	Destination netip.Addr `json:"destination,omitzero"`
	// ARPSenderMAC is the MAC address that ARP or neighbor discovery names as its sender, if that is not SourceMAC.
	ARPSenderMAC string `json:"arpSenderMAC,omitempty"`
}

// Dropped is an address from which port security doesn't let a guest send, and when that was last reported.
type Dropped struct {
	Address netip.Addr `json:"address"`
	Time    time.Time  `json:"time"`
}

// Forwarded says that port security drops packets that an attachment forwards, or that it is expected to forward.
type Forwarded struct {
	// Source is the address that the attachment has sent a packet from. It is the zero Addr if the dropped packets were on
	// their way to the attachment, and then their address isn't known.
	Source netip.Addr `json:"source,omitzero"`
	// Time is when that was last noticed.
	Time time.Time `json:"time"`
}

// Reviewed returns the Drop with a remedy that fits the controller's answer about its Request. c may be nil.
func (d Drop) Reviewed(c *Controller) Drop {
	d.Remedy = droprules.Reviewed(convert[evidence.Drop](d), convert[*evidence.Controller](c)).Remedy
	return d
}

func (f Frame) String() string { return convert[evidence.Frame](f).String() }

// PortUsage says how close a VLAN is to the number of ports that a broadcast can reach on one node.
type PortUsage struct {
	Count int `json:"count"`
	// Limit is 0 for none. Unless it is Enforced, the daemon only warns from there on.
	Limit    int  `json:"limit,omitempty"`
	Enforced bool `json:"enforced,omitempty"`
	// Origin says where Limit comes from.
	Origin string `json:"origin"`
	// Backlog is nil unless the node's kernel may drop broadcasts for these ports.
	Backlog *SmallBacklog `json:"backlog,omitempty"`
}

// SmallBacklog says that the Value of a node's BacklogSysctl is too small for the Ports that get each broadcast.
type SmallBacklog struct {
	Ports       int `json:"ports"`
	Value       int `json:"value"`
	Recommended int `json:"recommended"`
}

// BacklogSysctl is the sysctl that SmallBacklog is about.
const BacklogSysctl = evidence.BacklogSysctl

// Finding compares the number of ports with the limit.
func (u PortUsage) Finding() Finding {
	return findingOf(assess.CheckPortUsage(convert[evidence.PortUsage](u)))
}

// Problem describes the value and its effect.
func (b SmallBacklog) Problem() string { return convert[evidence.SmallBacklog](b).Problem() }

// Remedy names the value to set.
func (b SmallBacklog) Remedy() string { return convert[evidence.SmallBacklog](b).Remedy() }
