// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	adoptedNeedsNone = "none is needed: the guest has adopted its address"
	unansweredRemedy = "run this command again; if that lasts, see the controller's log, and check that it may watch and create Leases in its namespace"
)

// addresses returns the addresses of the attachment's own MAC address.
func (a *attachment) addresses() portaddr.List {
	return portaddr.OfNIC(a.entry, a.Subject != nil && podnet.VMName(a.Subject) != "")
}

// ipv4 returns the leased or static IPv4 address, or else the oldest adopted one. It returns the zero Prefix for none.
func (a *attachment) ipv4() netip.Prefix {
	own := a.addresses().Own().IPv4()
	if len(own) == 0 {
		return netip.Prefix{}
	}
	return own[0].Prefix
}

// ipv6 returns the IPv6 addresses, including the adopted ones.
func (a *attachment) ipv6() []netip.Prefix { return a.addresses().Own().IPv6().Prefixes() }

// adopted returns the adopted addresses of one family.
func (a *attachment) adopted(inFamily func(netip.Addr) bool) []netip.Prefix {
	adopted := a.addresses().From(portaddr.Adopted, portaddr.Confirmed).Prefixes()
	return slices.DeleteFunc(adopted, func(p netip.Prefix) bool { return !inFamily(p.Addr()) })
}

// isAdopted reports whether the address that the attachment needs in order to work is an adopted one.
func (a *attachment) isAdopted() bool { return a.entry.Adoption.Grants(a.address()) }

// hasConfirmedAddress reports whether the guest was seen to use an address that OVN lets pass. The lease that an ADD
// gets for a guest doesn't count before that, since the guest may have a static address.
func (a *attachment) hasConfirmedAddress() bool {
	if a.isIPv6Only() {
		return a.address().IsValid()
	}
	return len(a.adopted(netip.Addr.Is4)) > 0 || a.hasAddress() && a.entry.DHCP.State != podnet.StateOpen
}

// rejections returns the findings about the addresses that the guest uses and can't adopt.
func (a *attachment) rejections() []finding.Finding {
	return slices.DeleteFunc(a.recordedFindings(), func(f finding.Finding) bool { return f.Reason != podevent.AddressNotAdopted })
}

// rejectionResult combines the rejections, of which there must be one.
func (a *attachment) rejectionResult() Result {
	all := a.rejections()
	finding.SortByImpact(all)
	r := resultOf(all[0])
	for _, f := range all[1:] {
		r.Observations = append(r.Observations, f.Observations...)
	}
	return r
}

func (a *attachment) unansweredClaims() []netip.Addr {
	return a.addresses().From(portaddr.Adopted, portaddr.Requested).Addrs()
}

func (a *attachment) describeClaims() string {
	return fmt.Sprintf("the guest uses %s, and the controller has not answered that claim yet", strings.Join(podnet.Texts(a.unansweredClaims()), ", "))
}

// unlessGuestIsStatic turns a failure at the DHCP server into a warning if the guest tries to adopt an address instead.
func (a *attachment) unlessGuestIsStatic(f Result) Result {
	if f.Verdict == Failed && len(a.rejections())+len(a.unansweredClaims()) > 0 && !a.hasAddress() {
		f.Verdict = Warning
		f.Observations[0].Text += "; the guest has a static address, which needs none"
	}
	return f
}

// adoptionLease is checkLease for a VM on a network with adoption. It doesn't apply if the guest has or awaits a lease.
func (a *attachment) adoptionLease() (f Result, applies bool) {
	switch {
	case a.entry.Adoption == nil || a.add != nil:
		return Result{}, false
	case a.isAdopted():
		return ok("adopted by the guest: %s", strings.Join(podnet.Texts(a.entry.Adoption.Addrs()), ", ")), true
	case a.hasConfirmedAddress() || a.guestIsElsewhere():
		return Result{}, false
	case len(a.unansweredClaims()) > 0 && !a.record.Audit.IsActive():
		return failed(podevent.ClaimUnanswered, "%s", a.describeClaims()).advise(unansweredRemedy), true
	case len(a.rejections()) > 0:
		return a.rejectionResult(), true
	case a.address().IsValid() || a.entry.DHCP.State == "" || !a.entry.Adoption.Open:
		return Result{}, false
	}
	return a.withAdoptionCaveat(a.awaitedGuest()), true
}

// awaitedGuest is the finding about a guest that has no address, on a network with a range that is open to adoption.
func (a *attachment) awaitedGuest() Result {
	var otherwise string
	switch {
	case a.isIPv6Only():
		otherwise = "; if it uses SLAAC or DHCPv6, check the network's router"
	case !a.isStaticOnly():
		otherwise = "; if it runs a DHCP client, look for its MAC address in the DHCP server's log"
	}
	ranges := a.openRanges()
	if len(ranges) == 0 {
		return a.withoutAddress("if the guest has a static address, ask a cluster administrator for a NetworkGrant with adoption (docs/guides/import-vms.md)"+otherwise,
			"the guest has no address, and no range is open to namespace %s", a.Namespace)
	}
	family := "IPv4"
	if a.isIPv6Only() {
		family = "IPv6"
	}
	return a.withoutAddress("check that the guest has booted and has its address on this NIC, and have it send a packet, such as a ping to its gateway"+otherwise,
		"the guest was not yet seen to use an %s address; it may adopt one of %s", family, strings.Join(ranges, ", "))
}

// openRanges returns the ranges from which the guest may adopt the address that the attachment needs in order to work.
func (a *attachment) openRanges() []string {
	if a.entry.Adoption == nil {
		return nil
	}
	var ranges []string
	for _, r := range a.entry.Adoption.Ranges {
		if r.First.Is6() == a.isIPv6Only() {
			ranges = append(ranges, fmt.Sprintf("%s-%s", r.First, r.Last))
		}
	}
	return ranges
}

// unusedLease is the finding about a guest that may adopt an address, and has used neither one nor the lease of its ADD.
func (a *attachment) unusedLease() Result {
	return a.withoutAddress("check that the guest has booted, and either runs a DHCP client or has its static address on this NIC; then have it ping its gateway (docs/guides/import-vms.md)",
		"%s is leased for the guest, but the guest was not yet seen to use it; instead it may adopt one of %s", a.entry.Leased().Addr(), strings.Join(a.openRanges(), ", "))
}
