// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net"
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

// AllowsDHCPServer reports whether the network had allowDHCPServer at the ADD. A pod's record of format 3 may not say so.
func (a Attachment) AllowsDHCPServer() bool { return a.Router }

// HasRole reports whether a role is granted to the attachment. A network with allowDHCPServer gives it three.
func (a Attachment) HasRole(role podnet.ApplianceRole) bool {
	ofNetwork := role == podnet.RoleDHCPServer || role == podnet.RoleDHCPRelay || role == podnet.RoleIPv6Router
	return ofNetwork && a.AllowsDHCPServer() || a.Static.Privileges().HasRole(role)
}

// MaySpeakForOtherClients reports whether the pod or guest may relay DHCP requests, and lease addresses for other MAC
// addresses.
func (a Attachment) MaySpeakForOtherClients() bool {
	return a.HasRole(podnet.RoleDHCPRelay) || a.hasRelayRightsOfFormat3()
}

// MayAnswerRelays reports whether the pod or guest may send replies to DHCP relay agents.
func (a Attachment) MayAnswerRelays() bool {
	return a.HasRole(podnet.RoleDHCPServer) || a.hasRelayRightsOfFormat3()
}

// VirtualMACs returns the virtual MAC addresses that the controller has granted to the attachment.
func (a Attachment) VirtualMACs() (macs []net.HardwareAddr) {
	for _, text := range a.Static.Privileges().VirtualMACs {
		if mac, err := net.ParseMAC(text); err == nil {
			macs = append(macs, mac)
		}
	}
	return macs
}
