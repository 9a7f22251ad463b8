// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkAddress checks that nobody but the pod has the address.
func checkAddress(a *attachment) Result {
	remedy := "check for lost leases on the DHCP server, a second server, a node's address in the pool, and a guest with a static address"
	if l, isOverlay := a.layout.(overlay); isOverlay && l.isLeasedElsewhere(a) {
		remedy = l.scopeRemedy() + "; then " + a.recreate()
	}
	if a.entry.Static != nil || a.isStaticOnly() || a.isAdopted() {
		remedy = "find out why the other pod has the address; if it is static or a virtual IP, remove the request from one of the two pods (docs/guides/static-addresses.md)"
	}
	if contested := a.problems(aboutAddresses); len(contested) > 0 {
		return failed(a.worstReason(contested), "%s", list(contested)).advise(remedy)
	}
	switch {
	case a.stuckAt(evidence.StepAwaitAddress) && !a.awaitsPortSecurity(), a.stuckAt(evidence.StepProbeMAC), a.stuckAt(evidence.StepCheckMAC), a.stuckAt(evidence.StepProbeAddress):
		return a.addFailure()
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case !a.address().IsValid() && a.otherUse() != "":
		return skipped("the NIC has none of its own")
	case !a.address().IsValid():
		return pending("there is no address yet")
	case a.otherHolder().Verdict == Failed:
		return a.otherHolder()
	case len(a.rejections()) > 0:
		return a.rejectionResult()
	case len(a.unansweredClaims()) > 0:
		return warning(podevent.ClaimUnanswered, "%s", a.describeClaims()).advise(unansweredRemedy)
	case a.entry.DHCP.State == podnet.StateOpen && a.isAdopted():
		return warning(podevent.AddressChanging, "%s is adopted, but the port is open for another address", a.address()).
			advise("nothing, unless this lasts: then check whether a DHCP client in the guest gets no answer")
	case a.entry.DHCP.State == podnet.StateOpen && a.entry.DHCP.StaticOnly:
		return warning(podevent.AddressChanging, "the guest had %s, but may be changing its address", a.entry.Leased().Addr()).
			advise("see the pod's Events; its port stays open until an address is accepted")
	case a.entry.DHCP.State == podnet.StateOpen && a.entry.DHCP.Renewal.Doubted:
		return warning(podevent.AddressChanging, "the port keeps %s while the node checks whether the guest still uses it", a.address()).
			advise("nothing; the port gives the address up after about a minute unless the guest uses it")
	case a.entry.DHCP.State == podnet.StateOpen && standing.IsInUse(a.entry):
		return warning(podevent.AddressChanging, "the guest has begun a new DHCP exchange, and its port keeps %s meanwhile", a.address()).
			advise("nothing; the port is pinned again when the guest has a lease, or goes on using the address")
	case a.entry.DHCP.State == podnet.StateOpen && len(a.openRanges()) > 0:
		return a.withAdoptionCaveat(a.unusedLease())
	case a.entry.DHCP.State == podnet.StateOpen:
		return a.withoutAddress("check that the guest runs a DHCP client; its port stays open until its address is confirmed (docs/guides/virtual-machines.md)", "%s is leased for the guest, but the guest was not yet seen to use it", a.entry.Leased().Addr())
	case a.Node != nil && a.Node.Address.IsValid() && !slices.Contains(a.entry.AllAddrs(), a.Node.Address):
		return warning(podevent.AddressChanging, "the pod has %s, but its annotation says %s", a.Node.Address, a.ipv4()).
			advise("run this command again; if they still differ, see the node daemon's log")
	}
	var advisories map[string]string
	if a.Controller != nil {
		advisories = a.Controller.Advisories
	}
	if advisories[podevent.StaticRangeMismatch] != "" {
		return warning(podevent.StaticRangeMismatch, "%s", list(advisories)).
			advise("have a cluster administrator restore the grant, or correct the network's static ranges (docs/guides/static-addresses.md)")
	}
	if len(advisories) > 0 {
		return a.reported(Warning, advisories)
	}
	if a.requestChanged() {
		return warning(podevent.RestartNeeded, "the request for static addresses, virtual IPs or privileges has changed since the pod started").
			advise("to apply it, " + a.recreate())
	}
	return a.otherHolder()
}
