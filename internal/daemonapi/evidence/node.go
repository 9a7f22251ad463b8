// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// Node is what the daemon of the pod's node knows. Its errors are texts, "" for none.
type Node struct {
	Name string `json:"name"`
	// Dependencies is the state of what the daemon depends on.
	Dependencies dependency.States `json:"dependencies,omitempty"`
	// Unchecked lists the checks that the daemon can't make as it is set up.
	Unchecked []dependency.Unchecked `json:"unchecked,omitempty"`
	// DisabledObservers are the observers that are turned off on the node. Their fields below are empty. Without the observer
	// trace, that holds for all of them but Audit.
	DisabledObservers observer.Set `json:"disabledObservers,omitempty"`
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
	// LacksSiteRoute says that a pod on a layer2 or layer3 network has no route that leads out of that network.
	LacksSiteRoute bool `json:"lacksSiteRoute,omitempty"`
	// Check is the result of a CNI CHECK, and Lease the current lease. Each is nil if there is none.
	Check *Check `json:"check,omitempty"`
	Lease *Lease `json:"lease,omitempty"`
	// RenewalError says why the node could not send the last request to renew a lease, if it couldn't.
	RenewalError string `json:"renewalError,omitempty"`
	// Drops lists what port security and the node's filters have dropped. It is nil only if the pod is not attached, or if the
	// observer drops is turned off.
	Drops []Drop `json:"drops,omitzero"`
	// Holders has the addresses of Drops, WouldDrop and the question's Request for which the node has asked on the segment. The
	// value is the MAC address of another host that has answered, or "".
	Holders map[netip.Addr]string `json:"holders,omitempty"`
	// Audit answers an AuditQuestion.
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
	// Reachability is the result of a test of the way to the site. It is nil if the node has made none.
	Reachability *Reachability `json:"reachability,omitempty"`
	// Site is nil unless that test has found the node cut off, which its Error then describes.
	Site *Reply `json:"site,omitempty"`
	// SiteUntested says why that test could not be finished.
	SiteUntested string `json:"siteUntested,omitempty"`
	// Servers are the DHCP servers that answer on the network now.
	Servers Servers `json:"servers"`
	// Elsewhere are the servers on other VLANs of the physical network, by VLAN, 0 for
	// untagged frames. The daemon looks there only if nobody answers on the network itself.
	Elsewhere map[int]Servers `json:"elsewhere,omitempty"`
	// Relayed answers a RelayQuestion.
	Relayed []RelayedMessage `json:"relayed,omitempty"`
	// Network is nil unless the question has one, and Open vSwitch answers.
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
	// Reason is the reason of the finding, if the error shows it, as when the controller has rejected the MAC address.
	Reason string `json:"reason,omitempty"`
	// ReportedOnPod says whether Error quotes problems that the controller has reported on the pod.
	ReportedOnPod bool `json:"reportedOnPod"`
	// InvalidSelection says whether the pod's network selection has to be corrected.
	InvalidSelection bool `json:"invalidSelection"`
	// InvalidConfig says that the ADD was refused before its first step, because of a mistake in the pod's annotations or in
	// a network that they name.
	InvalidConfig bool `json:"invalidConfig,omitempty"`
	// Refusal is empty unless the pod's own request is to blame.
	Refusal Refusal `json:"refusal,omitempty"`
	// NodeFull says that the ADD was refused because of the node's port limit.
	NodeFull bool `json:"nodeFull,omitempty"`
	// VF is as in Node.
	VF string `json:"vf,omitempty"`
	// Leased is how long it took to get the lease, 0 if there is none.
	Leased time.Duration `json:"leased,omitempty"`
	// HeldByCap is how long --max-frame-rate has delayed the node's frames since the ADD began. It is 0 once the ADD has ended.
	HeldByCap time.Duration `json:"heldByCap,omitempty"`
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
	// Rejected is nil unless the node has rejected an offer that doesn't fit the network's subnet.
	Rejected *RejectedOffer `json:"rejected,omitempty"`
	// Defects says why replies to the client's requests were discarded, such as "3 without lease time".
	Defects string `json:"defects,omitempty"`
	// Received counts the frames of any kind that came in meanwhile.
	Received uint64 `json:"received"`
	// Former is the address that the client has had on the network before, if any.
	Former netip.Addr `json:"former,omitzero"`
	// Unanswered is nil if a server has replied.
	Unanswered *Unanswered `json:"unanswered,omitempty"`
}

// RejectedOffer is an address that doesn't fit a layer2 or layer3 network.
type RejectedOffer struct {
	Address netip.Prefix `json:"address"`
	// Router is the pods' gateway, with the prefix length of their subnet.
	Router netip.Prefix `json:"router"`
}

// Steps of an ADD that a diagnosis depends on.
const (
	StepAwaitTurn    = "await turn"
	StepCheckSite    = "check site"
	StepProbeMAC     = "probe MAC"
	StepAwaitGrant   = "await grant"
	StepClaimStatic  = "claim static addresses"
	StepAwaitOVN     = "await OVN"
	StepAwaitSubnet  = "await subnet"
	StepAcquireLease = "acquire lease"
	StepCheckMAC     = "check MAC"
	StepProbeAddress = "probe address"
	StepAcquireIPv6  = "acquire IPv6 address"
	StepAwaitAddress = "await address"
	StepLast         = "close record"
)

// IsTraceOff reports whether the observer trace is turned off, so that the answer's empty fields mean nothing. n may be nil.
func (n *Node) IsTraceOff() bool { return n != nil && n.DisabledObservers.Has(observer.Trace) }

// HasSurveyed reports whether the node could send its requests to find the DHCP servers.
func (n *Node) HasSurveyed() bool {
	return !n.IsTraceOff() && n.VSwitchError == "" && n.MappingError == "" && n.Servers.Error == ""
}

// HasNeighbor reports whether the host that the question has named has answered the node.
func (n *Node) HasNeighbor() bool { return n.Network != nil && len(n.Network.Neighbors) > 0 }

// LacksNeighbor reports whether the node has asked in vain for the neighbor that its question has named.
func (n *Node) LacksNeighbor() bool {
	return n.Network != nil && n.Bridge != "" && n.Network.NeighborError == "" && !n.HasNeighbor()
}

// HoldersServer returns the DHCP server that has answered a pod with a lease, or the zero Addr.
func (n *Node) HoldersServer() netip.Addr {
	if n.LeaseHolder == nil || len(n.LeaseHolder.From) == 0 {
		return netip.Addr{}
	}
	return n.LeaseHolder.From[0]
}

// Refusal says what is wrong with the request of a pod whose ADD was refused.
type Refusal string

const (
	// InvalidRequest stands for a mistake in the pod's annotations, or for something that its namespace has no grant for.
	InvalidRequest Refusal = "invalid-request"
	// NotShared stands for another namespace's NAD.
	NotShared Refusal = "not-shared"
)
