// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

// SiteObservation holds what a node has seen when it asked the site in the name of one workload.
type SiteObservation struct {
	// Peer is the host that stands for the site. It is usually the gateway, and the zero Addr if none is known.
	Peer netip.Addr
	// IsRouted says that OVN's router is between the workload and Peer.
	IsRouted bool
	// FromNode says that no workload could send, so the node has asked from a MAC address of its own making.
	FromNode bool
	// Reply says whether Peer has answered by unicast, and HasAnswered whether it did so earlier.
	Reply       outcome.Result
	HasAnswered bool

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

	// SiteComparison is filled in only if Peer is silent, except that a Witness may answer larger packets than Peer.
	SiteComparison
}

// SiteComparison holds the tests that narrow down why a peer is silent.
type SiteComparison struct {
	// Witness is another host outside of the node that answers the workload.
	Witness netip.Addr
	// Neighbor says whether the site answers another workload on the node.
	Neighbor outcome.Result
	// Relay says whether the DHCP server of a layer2 network answers the node, which no policy can prevent.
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
