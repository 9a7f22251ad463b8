// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames with an IP address that the port may not use.

// explainOtherInterface explains a frame that has an address of another interface of the workload. No grant is meant for that.
func (c dropCase) explainOtherInterface() (e dropExplanation, isOwn bool) {
	const ownAddress = "port security drops the frames from %s, which is the workload's own address on %s"
	isAboutSource := c.reason == DropForwarded || c.reason == DropForeignAddress
	for _, other := range c.OtherNICs {
		switch {
		case (c.reason == DropForeignMAC || c.reason == DropUnknownStation) && c.sample.SourceMAC == other.MAC:
			cause := fmt.Sprintf("port security drops the frames from %s, which is the MAC address of the workload's other NIC, as in a bond", other.MAC)
			return explainedBy(cause, "use one NIC without a bond, since both depend on the same node", c.auditMode("")...), true
		case isAboutSource && slices.Contains(other.Addrs, c.addr):
			return explainedBy(fmt.Sprintf(ownAddress, c.addr, "network "+other.Network), c.routeBySource("the NIC "+other.MAC), c.auditMode("")...), true
		}
	}
	if !isAboutSource || !c.isOwnClusterAddress() {
		return dropExplanation{}, false
	}
	byDestination := "route the cluster's pods, Services and nodes through that interface, or don't take the default route from this network"
	return explainedBy(fmt.Sprintf(ownAddress, c.addr, clusterNetworkOwner), c.routeBySource("its interface on the cluster network"), manualStep(byDestination)), true
}

// isOwnClusterAddress ignores a pod IP on the link: this network is then the pod's default one, and the address a former lease.
func (c dropCase) isOwnClusterAddress() bool {
	pod := c.evidence.Subject
	isPodIP := pod != nil && (pod.Status.PodIP == c.addr.String() || slices.Contains(pod.Status.PodIPs, corev1.PodIP{IP: c.addr.String()}))
	return isPodIP && c.OffLink || slices.Contains(c.Cluster.Own, c.addr)
}

func (c dropCase) routeBySource(nic string) string {
	ip, arp := "ip", ", and set arp_announce=2 and arp_ignore=1"
	if c.addr.Is6() {
		ip, arp = "ip -6", ""
	}
	return fmt.Sprintf(`route by source, so that they leave through %s: on Linux, "%s rule add from %s table 100" and "%[2]s route add default via GATEWAY table 100" `+
		"with that network's gateway%[4]s", nic, ip, c.addr, arp)
}

// withGrants adds the remedies that propose returns for the wanted addresses that nobody else has. If there are none, it says
// why, and what to do instead.
func (c dropCase) withGrants(e dropExplanation, propose func(free []netip.Addr) []finding.Remedy) dropExplanation {
	free := c.owners.free(c.wantedAddrs())
	owner := c.owners.ownerOf(c.addr)
	e.cause += clause(owner)
	switch {
	case !c.addr.IsGlobalUnicast():
		e.remedies = append(e.remedies, manualStep("correct the workload's configuration; no grant can have such an address"))
	case c.isRefused(), owner != "" && len(free) == 0:
		e.remedies = append(e.remedies, c.remediesForOthersAddress()...)
	case len(free) == 0:
		e.remedies = append(e.remedies, manualStep(uncheckedOnSegment))
	case c.refusal == nil:
		e.remedies = append(e.remedies, manualStep(uncheckedWithController))
	default:
		e.remedies = append(e.remedies, propose(free)...)
	}
	return e
}

// These steps take the place of a grant.
const (
	uncheckedOnSegment      = "run this command again for a grant: the node could not find out whether another host has the address"
	uncheckedWithController = "run this command again for a grant, when the controller can say whether another workload has the address"
)

func (c dropCase) isRefused() bool { return c.refusal != nil && *c.refusal != "" }

func refusedGrant(refusal string) string {
	return "correct the workload's configuration; no range or privilege would admit these frames, because " + refusal
}

func (c dropCase) remediesForOthersAddress() []finding.Remedy {
	step := "stop using that address in the workload; to share it with the other host, see docs/guides/virtual-ips.md"
	isReserved := c.owners.reservedFor(hostPrefix(c.addr)) != ""
	switch {
	case c.addr == c.Gateway && c.Claimed:
		step = "give the workload another address; " + granttext.GatewayNeeds
	case c.isRefused():
		step = refusedGrant(*c.refusal)
	case isReserved:
		step = "stop using that address on this interface"
	}
	// Audit mode would turn a claim into a conflict. It drops a node's address too, and the site has no route to the cluster's pods.
	if c.Claimed || isReserved && c.addr != c.Gateway && c.addr != c.Server {
		return []finding.Remedy{manualStep(step)}
	}
	remedies := []finding.Remedy{manualStep(step)}
	for _, audit := range c.auditMode(ifBalancer) {
		if c.isRefused() { // No script should let a workload pose as another one.
			audit = manualStep(audit.Text)
		}
		remedies = append(remedies, audit)
	}
	return remedies
}

func explainForeignAddress(c dropCase) dropExplanation {
	cause := fmt.Sprintf("port security drops the frames from %s, which is not an address of this interface", c.addr)
	switch {
	case c.AdoptionRejection != "":
		return explainedBy(cause, c.AdoptionRejection)
	case c.addr.IsLinkLocalUnicast() && c.addr.Is4():
		return explainedBy(cause, "no range can have link-local addresses: use addresses of the network's subnet", c.auditMode("")...)
	case c.addr.IsLinkLocalUnicast():
		return explainedBy(cause, "send from "+c.linkLocalAddress(), c.auditMode("")...)
	case c.OffLink:
		return c.explainOffLinkClaim(cause)
	}
	return c.withGrants(dropExplanation{cause: cause}, func(free []netip.Addr) []finding.Remedy {
		condition := fmt.Sprintf("if %s is the workload's own and outside the DHCP pool, ", free[0])
		if len(free) > 1 {
			condition = "if the grant's addresses are the workload's own and outside the DHCP pool, "
		}
		virtual := c.grantVirtualIPs(condition+"grant a virtual IP", c.VirtualIPs, free)
		return slices.Concat(c.adoption(condition, free), c.remediesForUnseenLease(), []finding.Remedy{virtual})
	})
}

func (c dropCase) linkLocalAddress() string {
	mac, err := net.ParseMAC(c.MAC)
	if err != nil {
		return "the link-local address that follows from the MAC address"
	}
	return podnet.LinkLocal(mac).String()
}

// adoption returns the grant that lets a guest adopt addresses in addition to those that it has, if there can be one.
func (c dropCase) adoption(condition string, addrs []netip.Addr) []finding.Remedy {
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
		_, isOpen := c.Adoption.RangeOf(addr)
		return isOpen
	})
	adopted := slices.DeleteFunc(c.Adoption.Addrs(), func(p netip.Prefix) bool { return p.Addr().Is6() != c.addr.Is6() })
	total := len(adopted) + len(addrs)
	if !c.IsWatched || len(addrs) == 0 || total > podnet.MaxAdoptedPerFamily {
		return nil
	}
	proposal := granttext.Proposal{Addrs: addrs, Adoption: true, AddressesPerNIC: total}
	return []finding.Remedy{c.grant(adoptAddress, condition+"allow adoption, which needs no restart", proposal)}
}

func (c dropCase) remediesForUnseenLease() []finding.Remedy {
	const condition = "if the guest has leased the address, "
	switch {
	case !c.IsVM || !c.LeasesIPv4 || !c.addr.Is4():
		return nil
	case c.IsWatched:
		return []finding.Remedy{manualStep(condition + "restart its DHCP client")}
	}
	patches := c.evidence.networkPatches(map[string]any{"learn": podnet.LearnAuto})
	return []finding.Remedy{enableLearning.with(condition+turnLearningOn+", and restart the VM", patches...)}
}

// turnLearningOn is the advice against learn: off, which may come from the network or from the daemons' flag.
const turnLearningOn = `set "learn": "auto" in the network`

// explainOffLinkClaim is for ARP or neighbor discovery from an address of another subnet. The packets from such an address
// need a routed prefix, which still doesn't allow the claim.
func (c dropCase) explainOffLinkClaim(cause string) dropExplanation {
	stopClaiming := "on Linux, set net.ipv4.conf.all.arp_announce=2 and arp_ignore=1"
	if c.addr.Is6() {
		stopClaiming = "let the neighbors route it through this interface's own address"
	}
	if podnet.PrefixesCover(c.Granted.RoutedPrefixes, hostPrefix(c.addr)) {
		return explainedBy(cause, fmt.Sprintf("a routed prefix allows no %s for the address: %s", c.neighborProtocol(), stopClaiming), c.auditMode("")...)
	}
	e := explainedBy(cause, "use an address of this network; if the address is another interface's: "+stopClaiming)
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy {
		return c.routing(c.ifBehindWorkload() + "do that and ")
	})
}

// routing grants only the address that was seen and checked. No probe tells a host behind the workload from one behind the
// site's routers, so a person has to.
func (c dropCase) routing(condition string) []finding.Remedy {
	text := condition + "grant that address, or the prefix that the site's administrator names,"
	routed := c.grantPrivileges(grantRoutedPrefix, text, podnet.Privileges{RoutedPrefixes: []netip.Prefix{hostPrefix(c.addr)}})
	return append([]finding.Remedy{routed}, c.auditMode(ifBalancer)...)
}

func (c dropCase) ifBehindWorkload() string {
	return fmt.Sprintf("only if the site routes %s through this workload, ", c.addr)
}

const ifBalancer = "if it forwards other hosts' packets, as a direct-return balancer does, "

// grantUnknownPrefix is the remedy for a router whose prefixes aren't known, or weren't checked.
const grantUnknownPrefix = "if the workload is meant to be a router, grant it routedPrefixes for the hosts behind it (docs/guides/appliances.md)"

func explainForwarded(c dropCase) dropExplanation {
	e := explainedBy(fmt.Sprintf("it sent packets from %s, which port security drops", c.addr), "have the workload translate their source to its own address")
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy { return c.routing(c.ifBehindWorkload()) })
}

func explainOtherDestination(c dropCase) dropExplanation {
	e := explainedBy("port security drops packets that are sent to this interface for other addresses than its own; their sender may have a wrong route",
		"correct the route of the host that sends them")
	if !c.addr.IsValid() { // Only audit mode has a sample.
		e.remedies = append(e.remedies, manualStep(grantUnknownPrefix))
		return e
	}
	return c.withGrants(e, func(free []netip.Addr) []finding.Remedy {
		if c.OffLink {
			return c.routing(c.ifBehindWorkload())
		}
		return []finding.Remedy{c.grantVirtualIPs(fmt.Sprintf("if the workload should have %s, grant a virtual IP", c.addr), c.VirtualIPs, free)}
	})
}

func explainAddressFamily(c dropCase) dropExplanation {
	if slices.Contains(c.Stations, c.sample.SourceMAC) {
		return explainedBy("port security drops the IPv6 packets of stations", "use IPv4", c.auditMode("")...)
	}
	const cause = "port security drops the frames from %s, because the interface has no %s"
	if c.addr.Is4() {
		text := `if the workload needs IPv4 and the network has a DHCPv4 server, remove "ipv4": "off" from the network's ipam, and ` + c.restart()
		remedy := enableIPv4.with(text, c.evidence.networkPatches(map[string]any{"ipam.ipv4": nil})...)
		return dropExplanation{fmt.Sprintf(cause, c.addr, "IPv4"), []finding.Remedy{remedy}}
	}
	settings := map[string]any{}
	steps := []string{"if the workload needs IPv6"}
	if c.IsVM && !c.IsWatched { // It gets no IPv6 even on a network that has it.
		settings["learn"] = podnet.LearnAuto
		steps = append(steps, turnLearningOn)
	}
	if !c.evidence.networkHasIPv6() { // It may have got it since the workload started.
		settings["ipam.ipv6"] = podnet.IPv6Auto
		steps = append(steps, `set "ipv6": "auto" in the network's ipam`)
	}
	if len(settings) == 0 {
		return explainedBy(fmt.Sprintf(cause, c.addr, "IPv6"), "the network has IPv6 by now: if the workload needs it, "+c.restart())
	}
	remedy := enableIPv6.with(strings.Join(steps, ", ")+", and "+c.restart(), c.evidence.networkPatches(settings)...)
	return dropExplanation{fmt.Sprintf(cause, c.addr, "IPv6"), []finding.Remedy{remedy}}
}

func explainSiblingAddress(c dropCase) dropExplanation {
	return explainedBy("this NIC can't announce an address of the workload's other NIC, as a bond does that has a MAC address for each NIC",
		"use each address on its own NIC", c.auditMode("")...)
}
