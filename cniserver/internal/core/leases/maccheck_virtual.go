// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"net"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// vrrpOverIPv6 is the fifth byte of the virtual MAC addresses of VRRP over IPv6 (RFC 9568, 7.3).
const vrrpOverIPv6 = 2

// takesVirtualMACOf reports whether an attachment could take a host's traffic with one of its virtual MAC addresses. It
// can't if the host is its own group of members, which may be the network's gateway.
func takesVirtualMACOf(a state.Attachment, x infrastructureHost) bool {
	if !slices.Contains(a.Static.Privileges().VirtualMACs, x.mac.String()) {
		return false
	}
	// An IPv6 router is known only by its link-local address, which can't be a virtual IP.
	mayBeThisRouter := x.addr.Is6() && a.HasRole(podnet.RoleIPv6Router)
	return !slices.Contains(a.Static.VirtualIPs(), x.addr) && !mayBeThisRouter
}

// checkIPv6Routers rejects a virtual MAC address that an IPv6 router has. It is for an attachment with IPv4, for which
// Check otherwise finds only the hosts that leases name.
func (s *MACChecker) checkIPv6Routers(ctx context.Context, a *state.Add) error {
	isForIPv6 := func(mac net.HardwareAddr) bool { return mac[4] == vrrpOverIPv6 }
	if !a.HasIPv4() || !slices.ContainsFunc(a.VirtualMACs(), isForIPv6) {
		return nil
	}
	_, err := s.checkHosts(ctx, a, hostSearch{on: a.Segment(), ipv6: true})
	return err
}
