// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Announcement is a request from a MAC address of a guest, which all switches see. The peer's answer confirms it.
type Announcement struct {
	MAC        net.HardwareAddr
	From, Peer netip.Addr
	// PrefixLength is that of From, if that is an IPv4 address of the guest.
	PrefixLength int
	// Unanswered says that no peer is known. The request is then for the sender's own address, and is confirmed when it is
	// seen to leave Open vSwitch.
	Unanswered bool
}

// Announce repeats an announcement through a guest's port until it is confirmed, or ctx ends.
func (p *Prober) Announce(ctx context.Context, a state.Attachment, n Announcement) error {
	link, err := links.AsAttachedWorkload(p.links, a)
	if err != nil {
		return err
	}
	defer link.Close()
	if a.IsAudited() && n.From.IsGlobalUnicast() && p.AskPairing(ctx, a, n.MAC, netip.PrefixFrom(n.From, n.PrefixLength)) != Yes {
		// The switches still have to learn the MAC address. The peer may ignore a probe.
		return neigh.AnnounceUnanswered(ctx, link, n.MAC, netip.IPv4Unspecified(), n.Peer)
	}
	if n.Unanswered || n.From.IsUnspecified() { // A leaf of a fabric learns the MAC address even from a probe that it drops.
		return neigh.AnnounceUnanswered(ctx, link, n.MAC, n.From, n.Peer)
	}
	return neigh.Announce(ctx, link, n.MAC, n.From, n.Peer)
}

// unassignedAddr is the target of the ARP probes that announce a MAC address. No host may have it (RFC 3927, 2.1).
var unassignedAddr = netip.MustParseAddr("169.254.0.0")

// AnnounceMAC sends an ARP probe, which passes every policy, from a MAC address. It reports whether that has left the node in time.
func AnnounceMAC(ctx context.Context, link rawlink.Conn, mac net.HardwareAddr, wait time.Duration) (hasLeft bool, err error) {
	return rawlink.SendAndWatch(ctx, link, ether.ARPRequest(mac, netip.IPv4Unspecified(), unassignedAddr), wait)
}

// RepeatRequest repeats an ARP request of a guest through its port, until the peer replies or ctx ends.
func (p *Prober) RepeatRequest(ctx context.Context, a state.Attachment, from Neighbor, peer netip.Addr) error {
	link, _, err := p.links.AsWorkload(a, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	_, err = neigh.AwaitNextHopReply(ctx, link, from.MAC, from.Addr, peer)
	return err
}
