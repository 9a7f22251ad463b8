// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames with an IP address that the port may not use.

// ExplainOtherInterface explains a frame that has an address of another interface of the workload. No grant is meant for that.
func (c Case) ExplainOtherInterface() (e Explanation, isOwn bool) {
	const ownAddress = "port security drops the frames from %s, which is the workload's own address on %s"
	isAboutSource := c.Reason == dropreason.Forwarded || c.Reason == dropreason.ForeignAddress || c.Reason == dropreason.AddressFamily && c.Addr.IsGlobalUnicast()
	for _, other := range c.OtherNICs {
		switch {
		case (c.Reason == dropreason.ForeignMAC || c.Reason == dropreason.UnknownStation) && c.Sample.SourceMAC == other.MAC:
			cause := fmt.Sprintf("port security drops the frames from %s, which is the MAC address of the workload's other NIC, as in a bond", other.MAC)
			return ExplainedBy(cause, "use one NIC without a bond, since both depend on the same node", c.auditMode("")...), true
		case isAboutSource && slices.Contains(other.Addrs, c.Addr):
			return ExplainedBy(fmt.Sprintf(ownAddress, c.Addr, "network "+other.Network), c.routeBySource("the NIC "+other.MAC), c.auditMode("")...), true
		}
	}
	if !isAboutSource || !c.isOwnClusterAddress() {
		return Explanation{}, false
	}
	byDestination := "route the cluster's pods, Services and nodes through that interface, or don't take the default route from this network"
	return ExplainedBy(fmt.Sprintf(ownAddress, c.Addr, propose.ClusterNetworkOwner), c.routeBySource("its interface on the cluster network"), propose.Step(byDestination)), true
}

// isOwnClusterAddress ignores a pod IP on the link: this network is then the pod's default one, and the address a former lease.
func (c Case) isOwnClusterAddress() bool {
	pod := c.Evidence.Subject
	isPodIP := pod != nil && (pod.Status.PodIP == c.Addr.String() || slices.Contains(pod.Status.PodIPs, corev1.PodIP{IP: c.Addr.String()}))
	return isPodIP && c.OffLink || slices.Contains(c.Cluster.Own, c.Addr)
}

func (c Case) routeBySource(nic string) string {
	ip, arp := "ip", ", and set arp_announce=2 and arp_ignore=1"
	if c.Addr.Is6() {
		ip, arp = "ip -6", ""
	}
	return fmt.Sprintf(`route by source, so that they leave through %s: on Linux, "%s rule add from %s table 100" and "%[2]s route add default via GATEWAY table 100" `+
		"with that network's gateway%[4]s", nic, ip, c.Addr, arp)
}

// withGrants adds the remedies that grantsFor returns for the wanted addresses that nobody else has. If there are none, it says
// why, and what to do instead.
func (c Case) withGrants(e Explanation, grantsFor func(free []netip.Addr) []finding.Remedy) Explanation {
	free := c.Owners.Free(c.WantedAddrs())
	owner := c.Owners.OwnerOf(c.Addr)
	if owner != "" {
		e.Cause += "; " + owner
	}
	switch {
	case !c.Addr.IsGlobalUnicast():
		e.Remedies = append(e.Remedies, propose.Step("correct the workload's configuration; no grant can have such an address"))
	case c.IsRefused(), owner != "" && len(free) == 0:
		e.Remedies = append(e.Remedies, c.remediesForOthersAddress()...)
	case len(free) == 0:
		e.Remedies = append(e.Remedies, propose.Step(UncheckedOnSegment))
	case c.Review.Refusal == nil:
		e.Remedies = append(e.Remedies, propose.Step(UncheckedWithController))
	default:
		e.Remedies = append(e.Remedies, grantsFor(free)...)
	}
	return e
}

// These steps take the place of a grant.
const (
	UncheckedOnSegment      = "run this command again for a grant: the node could not find out whether another host has the address"
	UncheckedWithController = "run this command again for a grant, when the controller can say whether another workload has the address"
)

// IsRefused reports whether the controller has said that no grant could allow the frames.
func (c Case) IsRefused() bool { return c.Review.Refusal != nil && *c.Review.Refusal != "" }

func refusedGrant(refusal string) string {
	return "correct the workload's configuration; no range or privilege would admit these frames, because " + refusal
}

func (c Case) remediesForOthersAddress() []finding.Remedy {
	step := "stop using that address in the workload; to share it with the other host, see docs/guides/virtual-ips.md"
	isReserved := c.Owners.ReservedFor(propose.HostPrefix(c.Addr)) != ""
	switch {
	case c.Addr == c.Gateway && c.Claimed:
		step = "give the workload another address; " + granttext.GatewayNeeds
	case c.IsRefused():
		step = refusedGrant(*c.Review.Refusal)
	case isReserved:
		step = "stop using that address on this interface"
	}
	// Audit mode would turn a claim into a conflict. It drops a node's address too, and the site has no route to the cluster's pods.
	if c.Claimed || isReserved && c.Addr != c.Gateway && c.Addr != c.Server {
		return []finding.Remedy{propose.Step(step)}
	}
	remedies := []finding.Remedy{propose.Step(step)}
	for _, audit := range c.auditMode(ifBalancer) {
		if c.IsRefused() { // No script should let a workload pose as another one.
			audit = propose.Step(audit.Text)
		}
		remedies = append(remedies, audit)
	}
	return remedies
}

func explainForeignAddress(c Case) Explanation {
	cause := fmt.Sprintf("port security drops the frames from %s, which is not an address of this interface", c.Addr)
	switch {
	case c.AdoptionRejection != "":
		return ExplainedBy(cause, c.AdoptionRejection)
	case c.Addr.IsLinkLocalUnicast() && c.Addr.Is4():
		return ExplainedBy(cause, "no range can have link-local addresses: use addresses of the network's subnet", c.auditMode("")...)
	case c.Addr.IsLinkLocalUnicast():
		return ExplainedBy(cause, "send from "+c.linkLocalAddress(), c.auditMode("")...)
	case c.OffLink:
		return c.explainOffLinkClaim(cause)
	}
	return c.withGrants(Explanation{Cause: cause}, func(free []netip.Addr) []finding.Remedy {
		condition := fmt.Sprintf("if %s is the workload's own and outside the DHCP pool, ", free[0])
		if len(free) > 1 {
			condition = "if the grant's addresses are the workload's own and outside the DHCP pool, "
		}
		virtual := c.virtualIPs(condition, free)
		remedies := slices.Concat(c.adoption(condition, free), c.remediesForUnseenLease(), []finding.Remedy{virtual})
		if c.HasDHCP && c.Addr.Is4() {
			return append(remedies, c.auditMode("if it leases several addresses, as a VPN server may for its clients, ")...)
		}
		return remedies
	})
}

// virtualIPs returns the remedy that makes addresses virtual IPs. It proposes no grant that the namespace has already.
func (c Case) virtualIPs(condition string, addrs []netip.Addr) finding.Remedy {
	first := c.Grant(propose.GrantVirtualIP, condition+"grant a virtual IP", granttext.Proposal{Addrs: addrs})
	if c.Review.IsGranted {
		first = propose.Step(condition + "use it as a virtual IP, which its namespace may do")
	}
	value := c.AnnotationWith(selection.VirtualAnnotation, podnet.Texts(addrspan.Of(slices.Concat(c.VirtualIPs, addrs))))
	return c.WithRequest(propose.GrantVirtualIP, first, selection.VirtualAnnotation, value)
}

func (c Case) linkLocalAddress() string {
	mac, err := net.ParseMAC(c.MAC)
	if err != nil {
		return "the link-local address that follows from the MAC address"
	}
	return podnet.LinkLocal(mac).String()
}

// adoption returns the grant that lets a guest adopt addresses in addition to those that it has, if there can be one.
func (c Case) adoption(condition string, addrs []netip.Addr) []finding.Remedy {
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
		_, isOpen := c.Adoption.RangeOf(addr)
		return isOpen
	})
	adopted := slices.DeleteFunc(c.Adoption.Addrs(), func(p netip.Prefix) bool { return p.Addr().Is6() != c.Addr.Is6() })
	total := len(adopted) + len(addrs)
	if !c.IsWatched || len(addrs) == 0 || total > podnet.MaxAdoptedPerFamily {
		return nil
	}
	proposal := granttext.Proposal{Addrs: addrs, Adoption: true, AddressesPerNIC: total}
	return []finding.Remedy{c.Grant(propose.AdoptAddress, condition+"allow adoption, which needs no restart", proposal)}
}

func (c Case) remediesForUnseenLease() []finding.Remedy {
	const condition = "if the guest has leased the address, "
	switch {
	case !c.IsVM || !c.LeasesIPv4 || !c.Addr.Is4():
		return nil
	case c.IsWatched:
		return []finding.Remedy{propose.Step(condition + "restart its DHCP client")}
	}
	patches := propose.NetworkPatches(c.Evidence, map[string]any{"learn": podnet.LearnAuto})
	return []finding.Remedy{propose.EnableLearning.With(condition+turnLearningOn+", and restart the VM", patches...)}
}

// turnLearningOn is the advice against learn: off, which may come from the network or from the daemons' flag.
const turnLearningOn = `set "learn": "auto" in the network`

// explainOffLinkClaim is for ARP or neighbor discovery from an address of another subnet. The packets from such an address
// need a routed prefix, which still doesn't allow the claim.
func (c Case) explainOffLinkClaim(cause string) Explanation {
	stopClaiming := "on Linux, set net.ipv4.conf.all.arp_announce=2 and arp_ignore=1"
	if c.Addr.Is6() {
		stopClaiming = "let the neighbors route it through this interface's own address"
	}
	if podnet.PrefixesCover(c.Granted.RoutedPrefixes, propose.HostPrefix(c.Addr)) {
		return ExplainedBy(cause, fmt.Sprintf("a routed prefix allows no %s for the address: %s", c.NeighborProtocol(), stopClaiming), c.auditMode("")...)
	}
	e := ExplainedBy(cause, "use an address of this network; if the address is another interface's: "+stopClaiming)
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy { return c.routing("do that and ") })
}

// routing returns the remedies for an address of another subnet. firstStep precedes the grant in the text.
func (c Case) routing(firstStep string) []finding.Remedy {
	privileges, text := c.RoutedRequest(firstStep)
	routed := c.GrantPrivileges(propose.GrantRoutedPrefix, text, privileges)
	if c.HasGrantedPrefix() { // Its width isn't known, so only a request for everything covers further hosts.
		routed = c.WithRequest(propose.GrantRoutedPrefix, propose.Step(text), selection.ApplianceAnnotation, c.AnnotationFor(podnet.Appliance{All: true}))
	}
	return append([]finding.Remedy{routed}, c.auditMode(ifBalancer)...)
}

// HasGrantedPrefix reports whether the namespace may route the address already.
func (c Case) HasGrantedPrefix() bool {
	return c.OffLink && len(c.WantedAddrs()) > 0 && c.Review.IsGranted
}

// RoutedRequest returns the prefix to route, with the advice. That is the subnet of the workload's other NIC, unless it has
// addresses of this link or the infrastructure. No probe shows which way the site routes, so a person has to decide.
func (c Case) RoutedRequest(firstStep string) (privileges podnet.Privileges, text string) {
	prefix, hosts := propose.HostPrefix(c.Addr), c.Addr.String()
	step := "grant that address (for further hosts, write their prefix in its place everywhere)"
	onLink := slices.Concat(c.Subnets, c.Review.Subnets)
	isOwn := c.Claimed || slices.ContainsFunc(c.OtherNICs, func(other evidence.NIC) bool { return slices.Contains(other.Addrs, c.Addr) })
	for _, subnet := range c.OtherSubnets {
		if !isOwn && subnet.Contains(c.Addr) && !slices.ContainsFunc(onLink, subnet.Overlaps) && c.Owners.ReservedFor(subnet) == "" {
			prefix, hosts = subnet, fmt.Sprintf("%s and the rest of %s", c.Addr, subnet)
			step = "grant that subnet of its other NIC"
		}
	}
	if c.HasGrantedPrefix() {
		step = "use the privileges that its namespace is granted"
	}
	text = fmt.Sprintf("only if your routers route %s through this workload, %s%s", hosts, firstStep, step)
	return podnet.Privileges{RoutedPrefixes: []netip.Prefix{prefix}}, text
}

const ifBalancer = "if it forwards other hosts' packets, as a direct-return balancer does, "

// GrantUnknownPrefix is the remedy for a router whose prefixes aren't known, or weren't checked.
const GrantUnknownPrefix = "if the workload is meant to be a router, it needs routedPrefixes for the hosts behind it on each of its networks, " +
	"which take a grant and the annotation " + selection.ApplianceAnnotation + " when it starts (docs/guides/appliances.md)"

func explainForwarded(c Case) Explanation {
	e := ExplainedBy(fmt.Sprintf("it sent packets from %s, which port security drops", c.Addr), "have the workload translate their source to its own address")
	return c.withGrants(e, func([]netip.Addr) []finding.Remedy { return c.routing("") })
}

func explainOtherDestination(c Case) Explanation {
	e := ExplainedBy("port security drops packets that are sent to this interface for other addresses than its own; their sender may have a wrong route",
		"correct the route of the host that sends them")
	if !c.Addr.IsValid() { // Only audit mode has a sample.
		step := GrantUnknownPrefix
		if c.Evidence.Subject != nil && c.Annotation(selection.ApplianceAnnotation) == "" {
			step = "if the workload is meant to be a router, " + c.RestartWith(selection.ApplianceAnnotation, "true") +
				", without which it gets no privileges; its namespace must have routedPrefixes on each of its networks (docs/guides/appliances.md)"
		}
		e.Remedies = append(e.Remedies, propose.Step(step))
		return e
	}
	return c.withGrants(e, func(free []netip.Addr) []finding.Remedy {
		if c.OffLink {
			return c.routing("")
		}
		return []finding.Remedy{c.virtualIPs(fmt.Sprintf("if the workload should have %s, ", c.Addr), free)}
	})
}

func explainAddressFamily(c Case) Explanation {
	if slices.Contains(c.Stations, c.Sample.SourceMAC) {
		return ExplainedBy("port security drops the IPv6 packets of nested DHCP clients", "use IPv4", c.auditMode("")...)
	}
	conf := nadconfig.Read(podnet.NADName(c.NADKey), c.Evidence.NADConfig, c.Evidence.PluginType).Conf // It may be newer than the workload.
	family, kind := "IPv4", propose.EnableIPv4
	if c.Addr.Is6() {
		family, kind = "IPv6", propose.EnableIPv6
	}
	settings := map[string]any{}
	text := "if the workload needs " + family
	if c.Addr.Is4() && (conf == nil || conf.DHCP.IPv4 == podnet.IPv4Off) {
		settings["ipam.ipv4"] = nil
		text += ` and the network has a DHCPv4 server, remove "ipv4": "off" from the network's ipam`
	}
	if c.Addr.Is6() && c.IsVM && !c.IsWatched { // It gets no IPv6 even on a network that has it.
		settings["learn"] = podnet.LearnAuto
		text += ", " + turnLearningOn
	}
	if c.Addr.Is6() && (conf == nil || !conf.DHCP.HasIPv6()) {
		settings["ipam.ipv6"] = podnet.IPv6Auto
		text += `, set "ipv6": "auto" in the network's ipam`
	}
	cause := fmt.Sprintf("port security drops the frames from %s, because the interface has no %s", c.Addr, family)
	if len(settings) == 0 {
		return ExplainedBy(cause, fmt.Sprintf("the network has %s by now: if the workload needs it, %s", family, c.Restart()))
	}
	return Explanation{cause, []finding.Remedy{kind.With(text+", and "+c.Restart(), propose.NetworkPatches(c.Evidence, settings)...)}}
}

func explainSiblingAddress(c Case) Explanation {
	return ExplainedBy("this NIC can't announce an address of the workload's other NIC, as a bond does that has a MAC address for each NIC",
		"use each address on its own NIC", c.auditMode("")...)
}
