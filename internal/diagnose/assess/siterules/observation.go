// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"net/netip"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// These are the roles of a host that the node asks. Messages print them. Any other host has the role "".
const (
	RoleGateway    = "gateway"
	RoleDHCPServer = "DHCP server"
)

// Observation holds what a node has seen when it asked the site in the name of one workload.
type Observation struct {
	// Peer is the host that stands for the site. It is usually the gateway, and the zero Addr if none is known.
	Peer     netip.Addr
	PeerRole string
	// IsPeerUnused says that Peer is the gateway of other workloads in the subnet, but not of this one.
	IsPeerUnused bool
	// LacksRoute says that the workload is known to have no route through its gateway.
	LacksRoute bool
	// IsRouted says that OVN's router is between the workload and Peer.
	IsRouted bool
	// FromNode says that no workload could send, so the node has asked from a MAC address of its own making.
	FromNode bool
	// IsGuestSilent says that the guest that a trace is about has not confirmed its address, so another sender has asked.
	IsGuestSilent bool
	// Reply says whether Peer has answered by unicast, and HasAnswered whether it did so earlier.
	Reply       outcome.Result
	HasAnswered bool
	// SilentSince is when the node first missed the reply, or the zero Time.
	SilentSince time.Time
	// IsProxied says that a broadcast request for a silent Peer is answered, as by a switch that suppresses ARP.
	IsProxied bool
	// AnswersSource says that Peer has answered the node from which a guest is migrating here.
	AnswersSource bool
	// AnsweredProbes says that Peer used to answer probes from a MAC address without an IP address.
	AnsweredProbes bool
	// IsQuiet says that no ARP at all has arrived on the VLAN for a while.
	IsQuiet bool
	// HadUplink says that the physical bridge has had a port to the site.
	HadUplink bool
	// IsReflected says that a broadcast of the node has come back through the uplink that it left by. Nothing else is tested then.
	IsReflected bool

	// MTU is the size of packets that should pass. Passes is the largest size that does, or 0 if that is unknown.
	MTU, Passes int
	// PassedBefore is the largest size that Peer has answered earlier.
	PassedBefore int
	// IsLimitShared says that Passes is less than hosts take by default, and that another host has the same limit.
	IsLimitShared bool
	// LosesPings says that Peer has answered ARP, but no ping. Passes then holds only for the way out.
	LosesPings bool
	// Device is the node's way out, and DeviceMTU the largest packet that fits through it. They are zero if they are unknown.
	Device    string
	DeviceMTU int

	// Comparison is filled in only if Peer is silent, except that a Witness may answer larger packets than Peer.
	Comparison
}

// Comparison holds the tests that narrow down why a peer is silent.
type Comparison struct {
	// Witness is another host outside of the node that answers the workload.
	Witness netip.Addr
	// OtherHosts says whether any of the subnet's other known hosts answers, and Caller whether one does that keeps asking for a
	// workload's address, and so is running.
	OtherHosts, Caller outcome.Result
	// OtherSubnet says whether the site answers a workload of another subnet on the VLAN.
	OtherSubnet outcome.Result
	// Neighbor says whether the site answers another workload on the node.
	Neighbor outcome.Result
	// Relay says whether a DHCP server answers the node, which no policy can prevent.
	Relay outcome.Result

	// HasUplink says whether the physical bridge has a port to the site, and Link whether such a port is up.
	HasUplink, Link outcome.Result
	// Sent says whether the workload's request has left through the uplink with the network's VLAN tag, and Received whether
	// the reply has arrived there.
	Sent, Received outcome.Result
	// Retagged says that the request has left with another tag.
	Retagged bool

	// These say whether Peer answers probes that bypass Open vSwitch: from the uplink's own MAC address, from another one, and
	// from another one that asks for a multicast reply.
	OwnMAC, OtherMAC, Multicast outcome.Result
}

// needsPeer reports whether the workload's traffic depends on Peer. The silence of any other host is a fact about that host.
func (o Observation) needsPeer() bool {
	return o.IsRouted || o.PeerRole == RoleGateway && !o.IsPeerUnused
}

func (o Observation) peerName() string { return HostName(o.PeerRole, o.Peer) }

// HostName names a host for a message. Its role may be "".
func HostName(role string, addr netip.Addr) string {
	return strings.TrimSpace(role + " " + addr.String())
}
