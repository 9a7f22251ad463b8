// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames with an IP address that the port may not use.

// explainOtherInterface explains a frame that has an address of another interface of the workload. No grant is meant for that.
func (c dropCase) explainOtherInterface() (e dropExplanation, isOwn bool) {
	const ownAddress = "port security drops the frames from %s, which is the workload's own address on %s"
	isAboutSource := c.reason == DropForwarded || c.reason == DropForeignAddress || c.reason == DropAddressFamily && c.addr.IsGlobalUnicast()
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
	case c.review.Refusal == nil:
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

func (c dropCase) isRefused() bool { return c.review.Refusal != nil && *c.review.Refusal != "" }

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
		step = refusedGrant(*c.review.Refusal)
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
		remedies := slices.Concat(c.adoption(condition, free), c.remediesForUnseenLease(), []finding.Remedy{virtual})
		if c.HasDHCP && c.addr.Is4() {
			return append(remedies, c.auditMode("if it leases several addresses, as a VPN server may for its clients, ")...)
		}
		return remedies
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
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy { return c.routing("do that and ") })
}

// routing returns the remedies for an address of another subnet. firstStep precedes the grant in the text.
func (c dropCase) routing(firstStep string) []finding.Remedy {
	privileges, text := c.routedRequest(firstStep)
	routed := c.grantPrivileges(grantRoutedPrefix, text, privileges)
	if c.hasGrantedPrefix() { // Its width isn't known, so only a request for everything covers further hosts.
		routed = c.withRequest(grantRoutedPrefix, manualStep(text), selection.ApplianceAnnotation, c.annotationFor(podnet.Appliance{All: true}))
	}
	return append([]finding.Remedy{routed}, c.auditMode(ifBalancer)...)
}

// hasGrantedPrefix reports whether the namespace may route the address already. Such a grant names a subnet, unlike the answer
// of a controller that is too old to say.
func (c dropCase) hasGrantedPrefix() bool {
	return c.OffLink && len(c.wantedAddrs()) > 0 && !c.review.LacksGrant && len(c.review.Subnets) > 0
}

// routedRequest returns the prefix to route, with the advice. That is the subnet of the workload's other NIC, unless it has
// addresses of this link or the infrastructure. No probe shows which way the site routes, so a person has to decide.
func (c dropCase) routedRequest(firstStep string) (privileges podnet.Privileges, text string) {
	prefix, hosts := hostPrefix(c.addr), c.addr.String()
	step := "grant that address (for further hosts, write their prefix in its place everywhere)"
	onLink := slices.Concat(c.Subnets, c.review.Subnets)
	isOwn := c.Claimed || slices.ContainsFunc(c.OtherNICs, func(other NIC) bool { return slices.Contains(other.Addrs, c.addr) })
	for _, subnet := range c.OtherSubnets {
		if !isOwn && subnet.Contains(c.addr) && !slices.ContainsFunc(onLink, subnet.Overlaps) && c.owners.reservedFor(subnet) == "" {
			prefix, hosts = subnet, fmt.Sprintf("%s and the rest of %s", c.addr, subnet)
			step = "grant that subnet of its other NIC"
		}
	}
	if c.hasGrantedPrefix() {
		step = "use the privileges that its namespace is granted"
	}
	text = fmt.Sprintf("only if the site routes %s through this workload, %s%s", hosts, firstStep, step)
	return podnet.Privileges{RoutedPrefixes: []netip.Prefix{prefix}}, text
}

const ifBalancer = "if it forwards other hosts' packets, as a direct-return balancer does, "

// grantUnknownPrefix is the remedy for a router whose prefixes aren't known, or weren't checked.
const grantUnknownPrefix = "if the workload is meant to be a router, it needs routedPrefixes for the hosts behind it on each of its networks, " +
	"which take a grant and the annotation " + selection.ApplianceAnnotation + " when it starts (docs/guides/appliances.md)"

func explainForwarded(c dropCase) dropExplanation {
	e := explainedBy(fmt.Sprintf("it sent packets from %s, which port security drops", c.addr), "have the workload translate their source to its own address")
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy { return c.routing("") })
}

func explainOtherDestination(c dropCase) dropExplanation {
	e := explainedBy("port security drops packets that are sent to this interface for other addresses than its own; their sender may have a wrong route",
		"correct the route of the host that sends them")
	if !c.addr.IsValid() { // Only audit mode has a sample.
		step := grantUnknownPrefix
		if c.evidence.Subject != nil && c.annotation(selection.ApplianceAnnotation) == "" {
			step = "if the workload is meant to be a router, " + c.restartWith(selection.ApplianceAnnotation, "true") +
				", without which it gets no privileges; its namespace must have routedPrefixes on each of its networks (docs/guides/appliances.md)"
		}
		e.remedies = append(e.remedies, manualStep(step))
		return e
	}
	return c.withGrants(e, func(free []netip.Addr) []finding.Remedy {
		if c.OffLink {
			return c.routing("")
		}
		return []finding.Remedy{c.grantVirtualIPs(fmt.Sprintf("if the workload should have %s, grant a virtual IP", c.addr), c.VirtualIPs, free)}
	})
}

func explainAddressFamily(c dropCase) dropExplanation {
	if slices.Contains(c.Stations, c.sample.SourceMAC) {
		return explainedBy("port security drops the IPv6 packets of stations", "use IPv4", c.auditMode("")...)
	}
	conf := nadconfig.Read(podnet.NADName(c.NADKey), c.evidence.NADConfig, c.evidence.PluginType).Conf // It may be newer than the workload.
	family, kind := "IPv4", enableIPv4
	if c.addr.Is6() {
		family, kind = "IPv6", enableIPv6
	}
	settings := map[string]any{}
	text := "if the workload needs " + family
	if c.addr.Is4() && (conf == nil || conf.DHCP.IPv4 == podnet.IPv4Off) {
		settings["ipam.ipv4"] = nil
		text += ` and the network has a DHCPv4 server, remove "ipv4": "off" from the network's ipam`
	}
	if c.addr.Is6() && c.IsVM && !c.IsWatched { // It gets no IPv6 even on a network that has it.
		settings["learn"] = podnet.LearnAuto
		text += ", " + turnLearningOn
	}
	if c.addr.Is6() && (conf == nil || !conf.DHCP.HasIPv6()) {
		settings["ipam.ipv6"] = podnet.IPv6Auto
		text += `, set "ipv6": "auto" in the network's ipam`
	}
	cause := fmt.Sprintf("port security drops the frames from %s, because the interface has no %s", c.addr, family)
	if len(settings) == 0 {
		return explainedBy(cause, fmt.Sprintf("the network has %s by now: if the workload needs it, %s", family, c.restart()))
	}
	return dropExplanation{cause, []finding.Remedy{kind.with(text+", and "+c.restart(), c.evidence.networkPatches(settings)...)}}
}

func explainSiblingAddress(c dropCase) dropExplanation {
	return explainedBy("this NIC can't announce an address of the workload's other NIC, as a bond does that has a MAC address for each NIC",
		"use each address on its own NIC", c.auditMode("")...)
}
