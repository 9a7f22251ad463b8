// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
)

// announcementPadding follows the packet in an AnnouncementFrame. Hosts ignore a frame's padding.
const announcementPadding = "ovn-dhcp-ipam"

// AnnouncementFrame builds a frame that makes all neighbors that know an IP address update its MAC address: an ARP
// announcement (RFC 5227, 2.3), or an unsolicited neighbor advertisement (RFC 4861, 7.2.6).
func AnnouncementFrame(hw net.HardwareAddr, own netip.Addr) []byte {
	if own.Is4() {
		return append(ARPRequest(hw, own, own), announcementPadding...)
	}
	all := netip.IPv6LinkLocalAllNodes()
	return append(advertisementFrame(hw, MulticastMAC(all), own, all, flagOverride), announcementPadding...)
}

// IsAnnouncementFrame reports whether an ARP or IPv6 frame has the padding of AnnouncementFrame. Anyone can imitate that,
// so it must earn the sender no right.
func IsAnnouncementFrame(frame []byte) bool {
	if len(frame) < HeaderLen || Type(frame) != TypeARP && Type(frame) != TypeIPv6 {
		return false
	}
	return bytes.HasSuffix(frame, []byte(announcementPadding))
}

// Mark is padding by which the node recognizes a DHCP request that it has sent through a guest's port. Anyone can imitate it too.
type Mark string

const (
	// OnBehalf marks the node's own request in the name of a guest.
	OnBehalf Mark = announcementPadding + " asks"
	// Replayed marks the copy of a request that the guest has sent earlier.
	Replayed Mark = announcementPadding + " repeats"
)

// AddTo returns a copy of a frame with the mark.
func (m Mark) AddTo(frame []byte) []byte { return slices.Concat(frame, []byte(m)) }

// IsOn reports whether a frame has the mark.
func (m Mark) IsOn(frame []byte) bool { return bytes.HasSuffix(frame, []byte(m)) }
