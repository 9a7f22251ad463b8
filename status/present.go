// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Works reports whether the attachment's ADD has succeeded, and it has no problem but advice. A guest needs no address for that.
func (a Attachment) Works() bool {
	return a.isAttached() && !slices.ContainsFunc(a.Problems, func(p Problem) bool { return !p.Advisory })
}

// isAttached reports whether the ADD has succeeded. Lease stays pending after that for the guests that start without an address.
func (a Attachment) isAttached() bool {
	isWithGuest := a.VM != "" && (a.Lease != LeasePending || a.StaticOnly || a.IPv6Only || a.has(podevent.StartedWithoutLease))
	awaitsController := len(a.Claimed) > 0 && a.Audit == nil
	return isWithGuest && !awaitsController || a.hasAddress() || a.PortSecurity == SecurityDisabled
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
