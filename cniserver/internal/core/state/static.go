// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// StaticLease returns the static IPv4 address as a lease without a server or an expiry time. ok is false until the
// controller has granted the address.
func (a Attachment) StaticLease() (lease dhcp.Lease, ok bool) {
	if !a.IsStatic() || !a.Static.Granted() {
		return dhcp.Lease{}, false
	}
	grant := a.Static.Grant
	return dhcp.Lease{
		Addr:         netip.PrefixFrom(a.Static.IPv4(), grant.Subnet.Bits()),
		Gateway:      grant.Gateway,
		DNS:          grant.DNS,
		HardwareAddr: a.HardwareAddr(),
	}, true
}

// StaticIPv6 returns the static IPv6 address, or an invalid Prefix if there is none.
func (a Attachment) StaticIPv6() netip.Prefix {
	return netip.PrefixFrom(a.Static.IPv6(), podnet.StaticIPv6Bits)
}

// IsVirtualIP reports whether an address is one of the attachment's virtual IPs.
func (a Attachment) IsVirtualIP(addr netip.Addr) bool {
	return a.Static.Granted() && a.Static.RequestsVirtualIP(addr)
}

// IsGranted reports whether an address is the attachment's static IPv4 address, virtual IP or adopted address. If that is so for
// a gateway, the workload may itself be that gateway, and the node can't expect an answer from the network.
func (a Attachment) IsGranted(addr netip.Addr) bool {
	return addr.IsValid() && addr == a.Static.IPv4() || a.IsVirtualIP(addr) || a.Adoption.Grants(addr)
}

// MayForward reports whether the pod's object suggests that it is a router.
func (a Attachment) MayForward() bool {
	return a.NetAdmin || a.Static != nil && (a.Static.Appliance != nil || len(a.Static.Virtual) > 0)
}
