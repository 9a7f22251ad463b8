// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/health"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// forwardingDelay is the least time for a lease if a switch holds back the first frames of a port
// that has come up. Otherwise a lease takes milliseconds, or a few seconds with a slow server.
const forwardingDelay = 10 * time.Second

const leaseLost = "the lease is lost: it ended before a server renewed it, or a server has refused it"

// lookAtServers looks at which DHCP servers answer on the network, no matter who asks.
func lookAtServers(a *attachment) Finding {
	if a.isStatic() {
		return ok("none is asked")
	}
	if a.isIPv6Only() {
		return ok("the network has no IPv4, so no DHCPv4 server is asked")
	}
	if a.isStaticOnly() {
		return ok("the network has none: ipam.ipv4 is static")
	}
	if a.isAdopted() {
		return ok(adoptedNeedsNone)
	}
	return a.unlessGuestIsStatic(a.afterLoss(a.servers()))
}

// afterLoss adds to a failure at the DHCP server that the lease is lost, if it is.
func (a *attachment) afterLoss(f Finding) Finding {
	if f.Verdict == Failed && a.entry.DHCP.State == podnet.StateLost && !a.awaitsFirstLease() {
		f.Evidence = "the lease is lost: " + f.Evidence
	}
	return f
}

func (a *attachment) servers() Finding {
	if a.Node == nil {
		return unknown(notAsked)
	}
	if a.conf == nil || a.Node.MappingError != "" || a.Node.VSwitchError != "" {
		return pending("the network can't be reached")
	}
	servers := a.Node.Servers
	if servers.Error != "" {
		return unknown("can't look for DHCP servers: %s", servers.Error)
	}
	where := segment(a.conf.PhysicalNetworkName, a.conf.VLANID)
	var offering, others []string
	subnets := map[netip.Prefix]bool{}
	for _, s := range servers.Servers {
		if !s.Offer.IsValid() {
			others = append(others, s.Address.String())
			continue
		}
		offering = append(offering, fmt.Sprintf("%s offers an address in %s", s.Address, s.Offer.Masked()))
		subnets[s.Offer.Masked()] = true
	}
	all := strings.Join(offering, "; ")
	isCutOff := a.measured().Reason == podevent.SiteUnreachable
	switch {
	case len(subnets) > 1:
		return failed("find the server that doesn't belong there by its address, and take it off the network",
			"%d DHCP servers with different subnets answer on %s: %s", len(offering), where, all)
	case len(offering) > 1:
		return warning("check that their address ranges don't overlap, or that they share their leases; otherwise two clients can get the same address", "%d DHCP servers answer on %s: %s", len(offering), where, all)
	case len(offering) == 1:
		return ok("%s", all)
	case a.hasAddress() && len(others) > 0:
		return ok("%s answers, but offers no address to unknown clients", strings.Join(others, ", "))
	case a.hasAddress() && isCutOff:
		return unknown("not checked: the node doesn't reach the site")
	case a.hasAddress():
		return warning("nothing if it ignores unknown clients; otherwise check that the DHCP server is running; "+a.outcomeOfExpiry(), "no DHCP server answers on %s now", where)
	case len(others) > 0:
		return failed("enlarge its address range, or shorten its leases; if it serves only known clients, add "+a.macText()+" to them",
			"DHCP server %s answers on %s, but offers no address: its pool is full, or it serves only known clients", strings.Join(others, ", "), where)
	case isCutOff:
		return failedBy(a.measured())
	case len(a.Node.Elsewhere) > 0 && a.Node.LeaseHolder == nil && !a.siteAnswers():
		var found []string
		for _, vlan := range slices.Sorted(maps.Keys(a.Node.Elsewhere)) {
			for _, s := range a.Node.Elsewhere[vlan].Servers {
				found = append(found, fmt.Sprintf("%s on %s", s.Address, segment(a.conf.PhysicalNetworkName, vlan)))
			}
		}
		remedy := "add the VLAN to the node's switch port, or " + a.changeNetwork("vlanID")
		if trunk.IsVLAN(a.Interface) {
			remedy = "check the VLAN's DHCP server, or set ipam.ipv4 to static if it has none; otherwise " + remedy
		}
		return failed(remedy, "wrong VLAN? No DHCP server answers on %s, but one does elsewhere: %s", where, strings.Join(found, "; "))
	}
	return a.silentServer(where)
}

// outcomeOfExpiry says what happens to the address if no server renews its lease.
func (a *attachment) outcomeOfExpiry() string {
	switch d := a.entry.DHCP; {
	case d.Answer != nil:
		return "the guest keeps its address while no server answers"
	case d.Renewal.Identity != "":
		return "a guest that uses its address keeps it while no server answers, but its own DHCP client may remove it when the lease ends"
	}
	return "the pod loses its address when its lease ends"
}

// siteAnswers reports whether the node has just had a reply from a host on the attachment's VLAN.
func (a *attachment) siteAnswers() bool {
	return a.measured().Verdict == health.Reachable || a.measured().Reason == podevent.LargePacketsLost
}

// silentServer narrows down why no DHCP server answers a new client, by what other workloads on the node can do.
func (a *attachment) silentServer(where string) Finding {
	j := health.Judgement{Evidence: "no DHCP server answers on " + where}
	unknownClient := health.UnknownClient
	unknownClient.Remedy = "register " + a.macText() + " with the server"
	switch holder := a.Node.LeaseHolder; {
	case holder != nil && len(holder.From) > 0:
		j.Evidence = fmt.Sprintf("DHCP server %s answers another pod on the node, but ignores %s", holder.From[0], a.macText())
		j.Causes = []health.Cause{unknownClient, health.MACFilter}
	case a.siteAnswers():
		j.Evidence += " to a new client, although the site answers other workloads on the node"
		j.Causes = []health.Cause{unknownClient, health.ServerDown, health.MACFilter}
	default:
		server := health.ServerDown
		server.Text += ", or serves only known MAC addresses"
		server.Remedy += ", or " + unknownClient.Remedy
		j.Causes = []health.Cause{server, health.SwitchPort, health.MACFilter}
	}
	return failedBy(j)
}

// macText names the attachment's MAC address, which a failed ADD has taken out of the annotation again.
func (a *attachment) macText() string {
	mac := a.entry.MAC.String()
	if mac == "" && a.add != nil {
		mac = a.add.MAC
	}
	return strings.TrimSpace("the pod's MAC address " + mac)
}

// hasAddress reports whether the attachment has an address, and so works without a DHCP server for now.
func (a *attachment) hasAddress() bool {
	return slices.ContainsFunc(a.addresses().Own().IPv4(), func(own portaddr.Address) bool { return own.Phase != portaddr.Lost })
}

// awaitsFirstLease reports whether a guest that OVN answers has had no lease since it started. Older daemons say
// that only in an Event.
func (a *attachment) awaitsFirstLease() bool {
	d := a.entry.DHCP
	return d.State == podnet.StateLost && (d.NeverLeased || a.hasEvent(podevent.StartedWithoutLease) && !a.hasEvent(podevent.DHCPLeaseLost))
}

func (a *attachment) hasEvent(reason string) bool {
	return slices.ContainsFunc(a.Events, func(e string) bool { return podevent.ParseProblem(e).Reason == reason })
}

func (a *attachment) onStoredLease() bool {
	return a.Node != nil && a.Node.Lease != nil && a.Node.Lease.Stored
}

// lookAtLease looks at the result of the pod's own requests.
func lookAtLease(a *attachment) Finding {
	if a.Node != nil && a.Node.RenewalError != "" {
		return failed("fix that on the node or in the pod; the DHCP server is not the cause", "%s", a.Node.RenewalError)
	}
	if a.hasLostIPv4() {
		return a.ipv6Lease()
	}
	if a.isStatic() {
		return a.staticLease()
	}
	if f, applies := a.adoptionLease(); applies {
		return f
	}
	if a.isIPv6Only() {
		return a.ipv6Lease()
	}
	if a.isStaticOnly() {
		return a.chosenLease()
	}
	answers := "look for " + a.macText() + " in the DHCP server's log"
	switch {
	case a.stuckAt(StepAcquireLease) && a.add.DHCP != nil && a.add.DHCP.Mismatch != "":
		return failed("make ips in the pod's network selection agree with the DHCP server's reservation and subnet: see docs/guides/fixed-address.md", "%s", a.add.DHCP.Mismatch)
	case a.stuckAt(StepAcquireLease) && a.add.DHCP != nil && a.add.DHCP.Refusals > 0:
		return failed(answers+"; another server or client may have the address", "the DHCP server refuses the pod: %d NAK, the last: %s", a.add.DHCP.Refusals, a.add.DHCP.Refusal)
	case a.stuckAt(StepAcquireLease) && a.add.DHCP != nil && a.add.DHCP.Conflict != "":
		return failed("find out which host uses the address without a lease", "the pod has declined the address from the DHCP server: %s", a.add.DHCP.Conflict)
	case a.stuckAt(StepAcquireLease) && a.add.Error != "":
		return failed(answers+". If the next try succeeds, "+a.layout.hints().slowLease, "%s", a.add.Error)
	case a.stuckAt(StepAcquireLease):
		return failed(answers, "the pod has been asking for an address for %v", a.now.Sub(a.add.Began).Round(time.Second))
	case a.guestIsElsewhere() && !a.hasAddress():
		return skipped(guestElsewhere)
	case a.awaitsFirstLease():
		return failed(answers+"; the node daemon keeps asking, and OVN answers the guest once there is a lease", "the virtual machine has started without a lease, and has none yet")
	case a.entry.DHCP.State == podnet.StateOpen && !a.hasAddress() && a.entry.DHCP.Renewal.Lapsed.IsValid():
		return failed("see the pod's Events; the node daemon asks for the address again if the guest uses it", "the guest's lease of %s has ended, and it has no other", a.entry.DHCP.Renewal.Lapsed)
	case a.entry.DHCP.State == podnet.StateOpen && !a.hasAddress() && podnet.VMName(a.Subject) != "":
		return failed("check that the guest runs a DHCP client, and "+answers, "the guest has no lease yet")
	case a.entry.DHCP.State == podnet.StateLost && a.entry.DHCP.Renewal.Identity != "":
		return failed("see the pod's Events; check the DHCP server and its reservation for the guest, and that no switch verifies MAC addresses in DHCP snooping; the node daemon keeps asking while the guest uses the address", "the lease is lost: neither the guest nor the node has had it renewed")
	case a.entry.DHCP.State == podnet.StateLost && podnet.VMName(a.Subject) != "":
		return failed("check the DHCP server and the way to it; with ipam.answer ovn the node daemon keeps asking, otherwise restart the guest's DHCP client", leaseLost)
	case a.entry.DHCP.State == podnet.StateLost:
		return failed("check the DHCP server and the way to it; the node daemon keeps asking", leaseLost)
	case !a.entry.Leased().IsValid():
		return pending("there is no lease yet")
	case a.entry.DHCP.Renewal.Doubted:
		return warning("nothing; the node daemon asks for a new lease if the guest goes on using the address", "a RELEASE or NAK has ended the lease of %s", a.entry.Leased())
	case a.isLeaseOverdue():
		return warning(answers, "%s; the lease ended at %s, and no renewal is recorded; the guest keeps the address meanwhile", a.entry.Leased(), localTime(a.entry.DHCP.Expires))
	case a.onStoredLease():
		return warning("make sure that the DHCP server answers before the lease ends", "%s; the virtual machine has started on this stored lease, and no DHCP server was seen to confirm it", a.lease())
	case a.Node != nil && a.Node.Add != nil && a.Node.Add.Leased >= forwardingDelay:
		return warning(a.layout.hints().slowLease, "%s, but the first lease took %v", a.lease(), a.Node.Add.Leased.Round(time.Second))
	}
	ipv6 := strings.Join(podnet.Texts(a.ipv6()), ", ")
	switch d := a.entry.DHCP; {
	case d.Answer != nil:
		if !d.Expires.IsZero() && !a.now.Before(d.Answer.End(d.Expires)) {
			return warning("check that the DHCP server is running", "%s; the lease was not renewed in time", a.lease())
		}
		return ok("%s; OVN answers the guest", a.lease())
	case ipv6 != "":
		return ok("%s; IPv6: %s", a.lease(), ipv6)
	case d.IPv6:
		return warning("check that a router on the network announces a prefix for such addresses, or that a DHCPv6 server answers (docs/guides/ipv6.md)", "%s; no IPv6 address", a.lease())
	}
	return ok("%s", a.lease())
}

// isLeaseOverdue reports whether a guest has its address beyond a lease whose renewals are all written to the entry.
func (a *attachment) isLeaseOverdue() bool {
	const writeDelay = 15 * time.Second
	d := a.entry.DHCP
	isFollowed := d.Answer != nil || d.Renewal.Identity != "" && d.State == podnet.StateBound
	return isFollowed && !d.Expires.IsZero() && a.now.Sub(d.Expires) > writeDelay
}

func (a *attachment) lease() string {
	text := a.entry.Leased().String()
	if server := a.entry.DHCP.Server; server.IsValid() {
		text += " from " + server.String()
	}
	if a.entry.DHCP.Renewal.ByNode {
		text += " (the node renews the lease for the guest)"
	}
	if n := a.Node; n != nil && n.Lease != nil && !n.Lease.Expires.IsZero() && n.Address == a.entry.Leased() {
		return text + ", until " + localTime(n.Lease.Expires)
	}
	end := leaseend.Of(a.entry, podnet.VMName(a.Subject) != "").At(a.now)
	switch end.Kind {
	case leaseend.Exact:
		return text + ", until " + localTime(end.Time)
	case leaseend.AtLeast:
		return text + ", at least until " + localTime(end.Time)
	case leaseend.Unknown:
		return text + ", end unknown"
	}
	return text
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// lookAtAddress checks that nobody but the pod has the address.
func lookAtAddress(a *attachment) Finding {
	remedy := "check for lost leases on the DHCP server, a second server, a node's address in the pool, and a guest with a static address"
	if a.entry.Static != nil || a.isStaticOnly() || a.isAdopted() {
		remedy = "find out why the other pod has the address; if it is static or a virtual IP, see docs/guides/static-addresses.md"
	}
	if contested := a.problems(aboutAddresses); len(contested) > 0 {
		return failed(remedy, "%s", list(contested))
	}
	switch {
	case a.stuckAt(StepAwaitAddress):
		return failed(remedy, "%s", a.add.Error)
	case a.stuckAt(StepCheckMAC):
		return failed("remove the MAC address from the workload's manifest, or choose a free one; then "+a.recreate(), "%s", a.add.Error)
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case !a.address().IsValid():
		return pending("there is no address yet")
	case a.otherHolder().Verdict == Failed:
		return a.otherHolder()
	case len(a.rejections()) > 0:
		return warning(rejectedRemedy, "%s", strings.Join(a.rejections(), "; "))
	case len(a.unansweredClaims()) > 0:
		return warning(unansweredRemedy, "%s", a.describeClaims())
	case a.entry.DHCP.State == podnet.StateOpen && a.isAdopted():
		return warning("nothing, unless this lasts: then check whether a DHCP client in the guest gets no answer", "%s is adopted, but the port is open for another address", a.address())
	case a.entry.DHCP.State == podnet.StateOpen && a.entry.DHCP.StaticOnly:
		return warning("see the pod's Events; its port stays open until an address is accepted", "the guest had %s, but may be changing its address", a.entry.Leased().Addr())
	case a.entry.DHCP.State == podnet.StateOpen && a.entry.DHCP.Renewal.Doubted:
		return warning("nothing; the port gives the address up after about a minute unless the guest uses it", "the port keeps %s while the node checks whether the guest still uses it", a.address())
	case a.entry.DHCP.State == podnet.StateOpen && len(a.openRanges()) > 0:
		return a.unusedLease()
	case a.entry.DHCP.State == podnet.StateOpen:
		return warning("check that the guest runs a DHCP client; its port stays open until its address is confirmed (docs/guides/virtual-machines.md)", "%s is leased for the guest, but the guest was not yet seen to use it", a.entry.Leased().Addr())
	case a.Node != nil && a.Node.Address.IsValid() && !slices.Contains(a.entry.AllAddrs(), a.Node.Address):
		return warning("nothing: the node daemon corrects the annotation within seconds", "the pod has %s, but its annotation says %s", a.Node.Address, a.ipv4())
	}
	advisories := a.advisories()
	if advisories[podevent.StaticRangeMismatch] != "" {
		return warning("correct the network's static ranges: see docs/guides/static-addresses.md", "%s", list(advisories))
	}
	if len(advisories) > 0 {
		return warning("nothing for this address; docs/reference/events.md explains the reasons", "%s", list(advisories))
	}
	if a.requestChanged() {
		return warning("to apply it, "+a.recreate(), "the request for static addresses, virtual IPs or privileges has changed since the pod started")
	}
	return a.otherHolder()
}
