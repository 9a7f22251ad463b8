// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Works reports whether the attachment has an address, and no problem that stops its traffic. The target of a
// migration needs no address until its guest arrives, and a guest in audit mode may use one that isn't known.
func (a Attachment) Works() bool {
	if slices.ContainsFunc(a.Problems, func(p Problem) bool { return !p.Advisory }) {
		return false
	}
	return a.hasAddress() || a.PortSecurity == SecurityDisabled || a.usesUnlistedAddress()
}

// hasAddress reports whether the attachment has an IPv4 address or, without IPv4, one of IPv6 beyond the link.
func (a Attachment) hasAddress() bool {
	if !a.IPv6Only {
		return a.Address != "" && a.Lease != podnet.StateLost
	}
	return slices.ContainsFunc(a.IPv6, func(text string) bool {
		prefix, err := netip.ParsePrefix(text)
		return err == nil && prefix.Addr().IsGlobalUnicast()
	})
}
