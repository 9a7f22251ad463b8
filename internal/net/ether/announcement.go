// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"net"
	"net/netip"
)

// AnnouncementFrame builds a frame that makes all neighbors that know an IP address update its MAC address: an ARP
// announcement (RFC 5227, 2.3), or an unsolicited neighbor advertisement (RFC 4861, 7.2.6).
func AnnouncementFrame(hw net.HardwareAddr, own netip.Addr) []byte {
	if own.Is4() {
		return ARPRequest(hw, own, own)
	}
	all := netip.IPv6LinkLocalAllNodes()
	return advertisementFrame(hw, MulticastMAC(all), own, all, flagOverride)
}
