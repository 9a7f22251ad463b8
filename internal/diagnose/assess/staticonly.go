// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// isStaticOnly reports whether the attachment's network has IPv4 without a DHCP server, or had at the ADD.
func (a *attachment) isStaticOnly() bool {
	return a.entry.DHCP.StaticOnly || a.conf != nil && a.conf.DHCP.StaticOnly()
}

// chosenLease is lookAtLease for an attachment that isStaticOnly and has requested no static address.
func (a *attachment) chosenLease() Result {
	const request = "request a static address with the annotation " + selection.StaticAnnotation + " (docs/guides/static-addresses.md)"
	wasLeased := a.entry.DHCP.State != "" && !a.entry.DHCP.StaticOnly
	switch {
	case wasLeased && a.hasAddress():
		return warning(podevent.RestartNeeded, "%s, but ipam.ipv4 has become static since the pod was attached", a.lease()).advise(request + "; then " + a.recreate())
	case wasLeased:
		return failed(podevent.RestartNeeded, "the pod has no lease, and ipam.ipv4 has become static since it was attached").advise(request + "; then " + a.recreate())
	case podnet.VMName(a.Subject) == "":
		return failed(podevent.NotAttached, "ipam.ipv4 is static, but the pod has no static IPv4 address").advise(request)
	case a.hasAddress():
		return ok("%s is configured in the guest", a.entry.Leased())
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case a.entry.DHCP.State == "":
		return pending("there is no address yet")
	}
	return a.withoutAddress("check that the guest has an IPv4 address configured, and see the pod's Events; open a range to adoption (docs/guides/import-vms.md), or "+request,
		"ipam.ipv4 is static, but the guest has no accepted static address")
}
