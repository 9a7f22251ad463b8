// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// isIPv6Only reports whether the attachment has no IPv4, or will have none.
func (a *attachment) isIPv6Only() bool {
	return a.entry.DHCP.IPv6Only || a.conf != nil && a.conf.DHCP.IPv6Only()
}

// hasLostIPv4 reports whether the network's IPv4 was turned off after the attachment had got such an address.
func (a *attachment) hasLostIPv4() bool {
	return a.isIPv6Only() && !a.entry.DHCP.IPv6Only && a.ipv4().IsValid()
}

// address returns the address that the attachment needs in order to work: that of IPv4, or without IPv4 its first one
// beyond the link. It returns the zero Addr for none.
func (a *attachment) address() netip.Addr {
	if !a.isIPv6Only() {
		return a.ipv4().Addr()
	}
	addrs := a.ipv6()
	if i := slices.IndexFunc(addrs, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() }); i >= 0 {
		return addrs[i].Addr()
	}
	return netip.Addr{}
}

const checkIPv6Source = "check that a router on the network advertises a prefix for SLAAC, or that a DHCPv6 server answers, and that the node's switch port has the VLAN (docs/guides/ipv6.md)"

// ipv6Lease is lookAtLease for an attachment that isIPv6Only.
func (a *attachment) ipv6Lease() Result {
	switch {
	case a.stuckAt(evidence.StepAcquireIPv6):
		return a.addFailure()
	case a.entry.DHCP.State == "":
		return pending("there is no address yet")
	case !a.entry.DHCP.IPv6Only && !a.address().IsValid():
		return failed(podevent.IPFamilyTurnedOff, "the pod was attached while the network had IPv4, which OVN now drops, and it has no IPv6 address").advise(a.recreate())
	case !a.entry.DHCP.IPv6Only:
		return warning(podevent.IPFamilyTurnedOff, "the pod was attached while the network had IPv4, which OVN now drops").advise(a.recreate())
	case a.address().IsValid():
		return ok("IPv6 only: %s", strings.Join(podnet.Texts(a.ipv6()), ", "))
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case podnet.VMName(a.Subject) != "":
		return a.withoutAddress("check that the guest has IPv6 enabled; "+checkIPv6Source, "the guest was not yet seen to have an IPv6 address beyond the link")
	}
	return pending("there is no address")
}
