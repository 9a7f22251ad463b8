// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// subject is a port with the newest sample of one reason. The sample is zero for drops that are only counted.
type subject struct {
	port
	sample sampler.Sample
	// all are the samples of the reason that are kept.
	all []sampler.Sample
}

// An explanation says why frames are dropped, and what makes the traffic pass.
type explanation struct{ cause, remedy string }

// turnLearningOn is the advice against learn: off, which may come from the network or from the daemons' flag.
const turnLearningOn = `set "learn": "auto" in the network`

// isUnwatchedGuest reports whether learn: off keeps the node from following a guest's addresses.
func (s subject) isUnwatchedGuest() bool { return s.IsVM() && s.Watched == nil }

// restart says how a change of a grant, an annotation or the NAD takes effect.
func (s subject) restart() string {
	if s.IsVM() {
		return "restart the VM"
	}
	return "recreate the pod"
}

// neighborProtocol names the protocol that resolves the sample's addresses.
func (s subject) neighborProtocol() string {
	if s.sample.Source.Is6() {
		return "neighbor discovery"
	}
	return "ARP"
}

// grant returns the advice to apply a grant, and to ask for it with an annotation.
func (s subject) grant(proposal granttext.Proposal, annotation string) string {
	proposal.Network = s.Network
	proposal.Namespace = s.Namespace
	proposal.Subnets = s.subnets()
	return fmt.Sprintf("%s with the annotation %s, after a cluster administrator has reviewed and applied %s", s.restart(), annotation, proposal)
}

func (s subject) grantPrivileges(privileges podnet.Privileges) string {
	return s.grant(granttext.Proposal{Privileges: privileges}, selection.ApplianceAnnotation+`: 'true'`)
}

// grantVirtualIP returns the advice for further virtual IPs. Its annotation keeps those that the workload has.
func (s subject) grantVirtualIP(addrs ...netip.Addr) string {
	all := podnet.Texts(addrspan.Of(slices.Concat(s.Static.VirtualIPs(), addrs)))
	annotation := fmt.Sprintf(`%s: '{%q: ["%s"]}'`, selection.VirtualAnnotation, podnet.NADName(s.NADKey), strings.Join(all, `", "`))
	return s.grant(granttext.Proposal{Addrs: addrs}, annotation)
}

// furtherSources returns the other addresses on the link that a workload in audit mode uses, in the sample's family. One grant
// then covers them all.
func (s subject) furtherSources() (addrs []netip.Addr) {
	if !s.IsAudited() {
		return nil
	}
	for _, other := range s.all {
		addr := other.Source
		isAlike := addr.IsGlobalUnicast() && addr.Is4() == s.sample.Source.Is4() && !s.isBehindRouter(addr)
		if isAlike && addr != s.sample.Source && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func (s subject) grantRole(role podnet.ApplianceRole) string {
	return "if that is its job, " + selection.RoleAdvice(s.Network, s.Namespace, role)
}

// orAuditMode returns the last clause of a remedy for frames that no range or privilege may allow.
func (s subject) orAuditMode() string {
	switch {
	case s.HasVF():
		return ""
	case s.IsAudited():
		return "; otherwise no narrower grant allows it, so keep the workload in audit mode"
	}
	return "; otherwise only a NetworkGrant with portSecurity: Audit lets it pass (docs/guides/audit-mode.md)"
}

func explainVLANTag(s subject) explanation {
	e := explanation{cause: fmt.Sprintf("OVN drops the frames with the tag of VLAN %d", s.sample.VLAN), remedy: "send untagged frames"}
	switch {
	case s.IsTagged():
		e.remedy = fmt.Sprintf("don't put a second tag inside that of VLAN %d", s.GuestTag())
	case s.sample.VLAN == 0 || s.sample.VLAN == s.VLAN:
	case s.IsVM() && !s.HasVF() && !s.Segment().IsRouted():
		e.remedy = fmt.Sprintf(`name a localnet network with "vlanID": %d for this NIC in the VM's annotation %s, and restart the VM (docs/guides/trunks.md)`, s.sample.VLAN, trunk.Annotation)
	default:
		e.remedy += fmt.Sprintf(`, through a further interface on a localnet network with "vlanID": %d`, s.sample.VLAN)
	}
	return e
}

func explainForeignMAC(s subject) explanation {
	e := explanation{
		cause:  fmt.Sprintf("port security drops the frames from %s, which is not the interface's MAC address", s.sample.SourceMAC),
		remedy: "send from " + s.MAC,
	}
	if s.Watched == nil || s.HasVF() || s.Segment().IsRouted() || !s.HasIPv4() || s.StaticOnly {
		e.remedy += s.orAuditMode()
		return e
	}
	e.remedy += "; or, only for a nested VM or container that uses DHCP, " + s.grantPrivileges(podnet.Privileges{Stations: 1}) + s.orAuditMode()
	return e
}

// virtualMAC returns the virtual MAC address that the sample is from, or that it names.
func (s subject) virtualMAC() string {
	if s.allowed().HasMAC(s.sample.SourceMAC) {
		return s.sample.ARPSenderMAC
	}
	return s.sample.SourceMAC
}

func explainVirtualMAC(s subject) explanation {
	mac := s.virtualMAC()
	return explanation{
		fmt.Sprintf("port security drops the frames from %s, a virtual MAC address of VRRP", mac),
		"remove use_vmac, use_vmac_addr and vmac_xmit_base from keepalived.conf; or, for a member of a virtual IP, " +
			s.grantPrivileges(podnet.Privileges{VirtualMACs: []string{mac}}),
	}
}

func explainUnknownStation(s subject) explanation {
	e := explanation{
		cause:  fmt.Sprintf("port security drops the guest's frames from %s, which is not one of its stations", s.sample.SourceMAC),
		remedy: "let the station ask for a lease by DHCP, with a MAC address that no other host has",
	}
	if len(s.Stations) >= s.MaxStations() {
		e.remedy = fmt.Sprintf("stop another station, or have a cluster administrator grant more than %d stations and restart the VM; then %s", s.MaxStations(), e.remedy)
	}
	e.remedy += s.orAuditMode()
	return e
}

func explainForeignMACInARP(s subject) explanation {
	named := s.sample.ARPSenderMAC
	e := explanation{
		cause:  fmt.Sprintf("port security drops %s that maps %s to %s, but is sent from %s", s.neighborProtocol(), s.sample.Source, named, s.sample.SourceMAC),
		remedy: "name the sending interface's own MAC address in " + s.neighborProtocol() + s.orAuditMode(),
	}
	if mac, err := net.ParseMAC(named); err != nil || mac[0]&1 == 0 || s.sample.Source.IsLinkLocalUnicast() {
		return e
	}
	e.remedy = fmt.Sprintf("no privilege allows a multicast MAC address in %[1]s, as Windows NLB uses it: give the routers and the clients on the network a static %[1]s entry", s.neighborProtocol())
	if !s.IsVirtualIP(s.sample.Source) {
		e.remedy += ", and " + s.grantVirtualIP(s.sample.Source)
	}
	e.remedy += s.orAuditMode()
	return e
}

func explainVirtualMACInARP(s subject) explanation {
	return explanation{
		fmt.Sprintf("OVN before %s drops %s that names the virtual MAC address %s, but is sent from %s", firstOVNWithVirtualARP, s.neighborProtocol(), s.sample.ARPSenderMAC, s.sample.SourceMAC),
		fmt.Sprintf("upgrade OVN, or send %s from the virtual MAC address", s.neighborProtocol()),
	}
}

func explainForeignAddress(s subject) explanation {
	addr := s.sample.Source
	e := explanation{cause: fmt.Sprintf("port security drops the frames from %s, which is not an address of this interface", addr)}
	if addr.IsLinkLocalUnicast() && addr.Is4() {
		e.remedy = "no range can have link-local addresses: use addresses of the network's subnet" + s.orAuditMode()
		return e
	}
	if addr.IsLinkLocalUnicast() {
		e.remedy = fmt.Sprint("send from ", podnet.LinkLocal(s.HardwareAddr())) + s.orAuditMode()
		return e
	}
	if s.isBehindRouter(addr) {
		e.remedy = s.remedyForOffLinkClaim(addr) + s.orAuditMode()
		return e
	}
	e.remedy = "if the address is free and outside the DHCP pool, " + s.grantVirtualIP(append(s.furtherSources(), addr)...)
	if s.IsVM() && s.LeasesIPv4() && addr.Is4() {
		action := "restart its DHCP client"
		if s.isUnwatchedGuest() {
			action = turnLearningOn + ", and restart the VM"
		}
		e.remedy = fmt.Sprintf("if the guest has leased the address, %s; %s", action, e.remedy)
	}
	e.remedy += s.adoptionAdvice(addr)
	return e
}

// remedyForOffLinkClaim is for ARP or neighbor discovery from an address of another subnet. The packets from such an address
// need a routed prefix, which still doesn't allow the claim.
func (s subject) remedyForOffLinkClaim(addr netip.Addr) string {
	stopClaiming := "on Linux, set net.ipv4.conf.all.arp_announce=2 and arp_ignore=1"
	if addr.Is6() {
		stopClaiming = "let the neighbors route it through this interface's own address"
	}
	if podnet.PrefixesCover(s.allowed().Routed, netip.PrefixFrom(addr, addr.BitLen())) {
		return fmt.Sprintf("a routed prefix allows no %s for the address: %s", s.neighborProtocol(), stopClaiming)
	}
	routing := selection.RoutingAdvice(s.Network, s.Namespace, addr, s.addrs.Own().Prefixes())
	return fmt.Sprintf("use an address of this network; if the address is another interface's: %s; if its packets must leave here, then %s", stopClaiming, routing)
}

// adoptionAdvice returns a last clause with the grant that lets a guest adopt an address, or "" if none would.
func (s subject) adoptionAdvice(addr netip.Addr) string {
	if s.Watched == nil {
		return ""
	}
	lease := s.Watched.State.Lease
	proposal, ok := granttext.ForAdoption(s.Network, s.Namespace, addr, lease.Addr, s.Adoption)
	if !ok || addr == lease.Gateway || addr == lease.Server {
		return ""
	}
	further := slices.DeleteFunc(s.furtherSources(), func(a netip.Addr) bool { return a == lease.Gateway || a == lease.Server })
	if proposal.AddressesPerNIC+len(further) <= podnet.MaxAdoptedPerFamily {
		proposal.Addrs = append(proposal.Addrs, further...)
		proposal.AddressesPerNIC += len(further)
	}
	return "; or let the guest adopt it: " + proposal.Advice()
}

func explainAddressFamily(s subject) explanation {
	family, setting := "IPv4", `remove "ipv4": "off" from`
	if s.sample.Source.Is6() {
		family, setting = "IPv6", fmt.Sprintf(`set "ipv6": %q in`, podnet.IPv6Auto)
	}
	if s.sample.Source.Is6() && s.isUnwatchedGuest() { // it gets no IPv6 even on a network that has it
		setting = turnLearningOn + ", " + setting
	}
	if s.isStation(s.sample.SourceMAC) {
		return explanation{"port security drops the IPv6 packets of stations", "use IPv4" + s.orAuditMode()}
	}
	return explanation{
		fmt.Sprintf("port security drops the frames from %s, because the interface has no %s", s.sample.Source, family),
		fmt.Sprintf("if the workload needs %s, %s the network's ipam, and %s", family, setting, s.restart()),
	}
}

func explainOtherProtocol(s subject) explanation {
	return explanation{"port security drops the frames that are neither IP nor ARP", "carry them in an IP tunnel" + s.orAuditMode()}
}

func explainForwarded(s subject) explanation {
	return explanation{
		fmt.Sprintf("it sent packets from %s, which port security drops", s.sample.Source),
		selection.RoutingAdvice(s.Network, s.Namespace, s.sample.Source, s.addrs.Own().Prefixes()),
	}
}

func explainOtherDestination(s subject) explanation {
	const cause = "port security drops packets that are sent to this interface for other addresses than its own; their sender may have a wrong route"
	addr := s.sample.Destination // only audit mode has a sample
	if addr.IsValid() && !s.isBehindRouter(addr) {
		return explanation{cause, "if the workload should have the address, " + s.grantVirtualIP(addr)}
	}
	return explanation{cause, "unless this workload is meant to be a router, correct the route of the host that sends them; otherwise, " + selection.RoutingAdvice(s.Network, s.Namespace, addr, s.addrs.Own().Prefixes())}
}

func explainNodeAddress(subject) explanation {
	return explanation{"the node drops the frames from a MAC or IP address of a node", "no grant allows that, even in audit mode: give the workload another address"}
}

func explainEndedLease(subject) explanation {
	return explanation{"the node drops the guest's frames from an address whose lease has ended", "restart the guest's DHCP client once the DHCP server answers"}
}

func explainDHCPServer(s subject) explanation {
	return explanation{"its replies as a DHCP server are dropped", s.grantRole(podnet.RoleDHCPServer)}
}

func explainDHCPRelay(s subject) explanation {
	return explanation{"the node drops the DHCP messages that it relays, or sends for other MAC addresses", s.grantRole(podnet.RoleDHCPRelay)}
}

func explainInvalidDHCP(subject) explanation {
	return explanation{
		"the node drops DHCP requests that come from a virtual MAC address, or have the field yiaddr set",
		"run the DHCP client on the interface's own MAC address, and let it leave yiaddr empty",
	}
}

func explainRouterAdvertisement(s subject) explanation {
	return explanation{"the node drops its IPv6 router advertisements", s.grantRole(podnet.RoleIPv6Router)}
}

func explainHiddenHeader(subject) explanation {
	return explanation{
		"the node drops packets that hide their headers from OVN, such as DHCP or neighbor discovery in fragments, and IP in IEEE 802.3 frames",
		"send them in Ethernet II frames, unfragmented and without IP options",
	}
}

func explainDHCPRate(subject) explanation {
	return explanation{"the node drops the DHCP requests above its rate limit", "no setting raises the limit: send fewer (docs/reference/limits.md)"}
}

func explainNeighborRate(subject) explanation {
	return explanation{"the node drops ARP and neighbor discovery above its rate limit", "no setting raises the limit: send less (docs/reference/limits.md)"}
}

func explainNeighborAnswerRate(subject) explanation {
	return explanation{
		"the node drops ARP replies and neighbor advertisements above its rate limit",
		"unless the workload sends them unasked, another host asks for its address too often: find that host with tcpdump, and stop it (docs/reference/limits.md)",
	}
}
