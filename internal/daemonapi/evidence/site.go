// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Reply is the result of a request.
type Reply struct {
	// From are the stations that answered. MAC is the one in the answer to an ARP request.
	From []netip.Addr `json:"from,omitempty"`
	MAC  string       `json:"mac,omitempty"`
	// Error says why there is no answer.
	Error string `json:"error,omitempty"`
	// Unsent is set if the request has not left the pod. It says what has kept it there: "firewall", "route", "address",
	// "interface" or "other".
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
	// MTU is the offer's option 26; 0 for none.
	MTU int `json:"mtu,omitempty"`
	// MAC is the MAC address of the server or its relay.
	MAC string `json:"mac,omitempty"`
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
	// HasLeases says that a pod or VM on the node has a lease on the network, or that the node has yet to release one.
	HasLeases bool `json:"hasLeases,omitempty"`
	// Unleased counts the workloads on the node and segment that need a lease, and get none.
	Unleased int `json:"unleased,omitempty"`
	// WrongLease is the problem of a workload on the node and segment whose lease may be from the wrong DHCP server, or nil.
	WrongLease *entryproblem.Problem `json:"wrongLease,omitempty"`
}

// Device is a network device of a node, or a bond of devices.
type Device struct {
	Name string `json:"name"`
	// MTU is 0 if it is unknown.
	MTU  int  `json:"mtu,omitempty"`
	Down bool `json:"down,omitempty"`
}

// SegmentName names a network outside the nodes.
func SegmentName(physicalNetwork string, vlan int) string {
	if vlan == 0 {
		return fmt.Sprintf("physical network %s, untagged", physicalNetwork)
	}
	return fmt.Sprintf("physical network %s, VLAN %d", physicalNetwork, vlan)
}

// Bottleneck is a device of the node that is too small for an attachment's packets.
type Bottleneck struct {
	Device Device `json:"device"`
	// Overhead is the number of bytes that a tunnel adds, and MTU is the attachment's.
	Overhead int `json:"overhead,omitempty"`
	MTU      int `json:"mtu"`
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

// Who names the stations that answered.
func (r *Reply) Who() string {
	who := strings.Join(podnet.Texts(r.From), ", ")
	if r.MAC != "" {
		return who + " at " + r.MAC
	}
	return who
}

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

// BacklogSysctl limits how many frames wait for one processor. With the kernel's datapath, each copy of a broadcast is one.
const BacklogSysctl = "net.core.netdev_max_backlog"

// SmallBacklog says that the Value of a node's BacklogSysctl is too small for the Ports that get each broadcast.
type SmallBacklog struct {
	Ports       int `json:"ports"`
	Value       int `json:"value"`
	Recommended int `json:"recommended"`
}

// Problem describes the value and its effect.
func (b SmallBacklog) Problem() string {
	return fmt.Sprintf("the node's %s is %d, too small for the %d ports that get each broadcast, so some pods miss broadcasts that arrive together, such as ARP and DHCP",
		BacklogSysctl, b.Value, b.Ports)
}

// Remedy names the value to set.
func (b SmallBacklog) Remedy() string {
	return fmt.Sprintf("set the sysctl %s=%d on the node", BacklogSysctl, b.Recommended)
}

// Reachability is the result of a node's test of the way to the site.
type Reachability struct {
	// Verdict is reachable, unreachable or unknown.
	Verdict string `json:"verdict"`
	// Reason is that of the Event about the fault; "" for none.
	Reason   string `json:"reason,omitempty"`
	Evidence string `json:"evidence"`
	// Harmful says that workloads lose traffic. With a dead gateway they do, whatever the verdict.
	Harmful bool `json:"harmful,omitempty"`
	// Isolated says that the site answers another workload of the subnet on the node.
	Isolated bool `json:"isolated,omitempty"`
	// Causes are all faults that fit what the node has seen.
	Causes []finding.Candidate `json:"causes,omitempty"`
	// Peer is the host that was asked. Silent says that it hasn't answered.
	Peer   netip.Addr `json:"peer,omitzero"`
	Silent bool       `json:"silent,omitempty"`
	// PeerRole is "gateway", "DHCP server", or "" if it is unknown.
	PeerRole string `json:"peerRole,omitempty"`
	// SilentSince is when the node first missed the peer's reply; zero if that is now.
	SilentSince time.Time `json:"silentSince,omitzero"`
	// HearsNothing says that no ARP arrives on the VLAN, not even a reply to the uplink's own MAC address.
	HearsNothing bool `json:"hearsNothing,omitempty"`
	// Passes is the size of the largest packet that was answered; 0 if that is unknown.
	Passes int `json:"passes,omitempty"`
	// LosesPings says that the peer has answered only ARP.
	LosesPings bool `json:"losesPings,omitempty"`
	// IsOwn says that the probes went through the attachment's own port.
	IsOwn bool `json:"isOwn,omitempty"`
	// IsGuestSilent says that they could not, because the guest has not confirmed its address.
	IsGuestSilent bool `json:"isGuestSilent,omitempty"`
}

// DescribeOffers names the first few servers, each with the subnet that it offers.
func DescribeOffers(offers []Server) string {
	var parts []string
	for _, s := range offers {
		parts = append(parts, fmt.Sprintf("%s offers an address in %s", s.Address, s.Offer.Masked()))
	}
	return plaintext.FirstFew(parts, 4)
}
