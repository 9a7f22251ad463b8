// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AuditNeed says what has to happen before Enforce lets some frames pass.
type AuditNeed string

// These are the needs.
const (
	// NeedsTraffic means that the address is granted, and that the guest adopts it when it next uses it.
	NeedsTraffic AuditNeed = "traffic"
	// NeedsGrant means that a grant of the report is enough.
	NeedsGrant AuditNeed = "grant"
	// NeedsAnnotation means that the workload also has to ask for what is granted, which takes a restart.
	NeedsAnnotation AuditNeed = "annotation"
	// NeedsAuditMode means that no grant allows the frames.
	NeedsAuditMode AuditNeed = "audit-mode"
	// NeedsReview means that nothing is proposed, because the address may be another's, or a setting is wrong or unknown.
	NeedsReview AuditNeed = "review"
	// NeedsUnknown means that a check could not be made, so that a grant may be missing.
	NeedsUnknown AuditNeed = "unknown"
)

// AuditNeeds returns all needs, the easiest first.
func AuditNeeds() []AuditNeed {
	return []AuditNeed{NeedsTraffic, NeedsGrant, NeedsAnnotation, NeedsAuditMode, NeedsReview, NeedsUnknown}
}

// auditVerdict is the conclusion about one sender. wants has the addresses or privileges that would allow its frames.
type auditVerdict struct {
	need  AuditNeed
	why   string
	wants granttext.Proposal
}

func toReview(format string, args ...any) auditVerdict {
	return auditVerdict{need: NeedsReview, why: fmt.Sprintf(format, args...)}
}

func unchecked(format string, args ...any) auditVerdict {
	return auditVerdict{need: NeedsUnknown, why: "not checked, because " + fmt.Sprintf(format, args...)}
}

// asTraced returns a verdict in the words of trace, with its first remedy, which is the least disruptive.
func asTraced(need AuditNeed, c *droprules.Case) auditVerdict {
	e := c.Explain()
	return auditVerdict{need: need, why: fmt.Sprintf("with Enforce, %s; to avoid that, %s", e.Cause, e.Remedies[0].Text)}
}

// judge returns what one sender needs.
func (nic auditedNIC) judge(s auditedSender, claims addressClaims) auditVerdict {
	c := s.drop
	switch {
	case s.isIncomplete:
		return auditVerdict{need: NeedsAuditMode, why: "it has used more addresses than the node records; " + droprules.GrantUnknownPrefix}
	case s.First.IsZero():
		return unchecked("an older daemon has reported this without details; use trace")
	case !nic.isNodeAsked:
		return unchecked("no node was asked")
	case !nic.hasNodeAnswered:
		return unchecked("this command could not ask node %s", nic.Pod.Spec.NodeName)
	case c == nil:
		return unchecked("node %s has not described the port", nic.Pod.Spec.NodeName)
	}
	_, isOwn := c.ExplainOtherInterface()
	switch {
	case isOwn, c.IsMulticastCluster():
		return asTraced(NeedsAuditMode, c)
	case c.AdoptionRejection != "":
		return toReview("%s", c.AdoptionRejection)
	case len(c.WantedAddrs()) > 0:
		return nic.judgeAddress(c, claims)
	case c.Reason == dropreason.ForeignMAC, c.Reason == dropreason.UnknownStation:
		return nic.judgeStation(c)
	case c.Reason == dropreason.VirtualMAC:
		return judgeVirtualMAC(c)
	case c.Reason == dropreason.AddressFamily && !slices.Contains(c.Stations, s.SourceMAC):
		return toReview("the interface lacks the IP family of %s; trace shows how to enable it", c.Addr)
	}
	return asTraced(NeedsAuditMode, c)
}

// objectionTo says why the address of a sender may be another's. The verdict has no need if the address is known to be free.
func (nic auditedNIC) objectionTo(c droprules.Case, claims addressClaims) auditVerdict {
	rivalry := claims.objectionTo(c)
	switch owner := c.Owners.OwnerOf(c.Addr); {
	case c.IsRefused() && c.Owners.ReservedFor(propose.HostPrefix(c.Addr)) == "":
		return toReview("%s", *c.Review.Refusal)
	case owner != "":
		return toReview("%s", owner)
	case rivalry.need != "":
		return rivalry
	case c.Owners.IsCutOff:
		return unchecked("the workload is cut off from the network; use trace")
	case len(c.Owners.Free([]netip.Addr{c.Addr})) == 0:
		return unchecked("node %s could not find out whether another host has the address", nic.Pod.Spec.NodeName)
	case c.Review.Refusal == nil:
		return unchecked("the controller has not reviewed the address")
	}
	return auditVerdict{}
}

func (nic auditedNIC) judgeAddress(c *droprules.Case, claims addressClaims) auditVerdict {
	open, isOpen := c.Adoption.RangeOf(c.Addr)
	subnets := slices.Concat(c.Review.Subnets, c.Subnets)
	onLink := slices.IndexFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Contains(c.Addr) })
	objection := nic.objectionTo(*c, claims)
	switch {
	case c.Adoption.Grants(c.Addr):
		return auditVerdict{need: NeedsTraffic} // The node is about to close the finding.
	case objection.need != "":
		return objection
	case c.OffLink && !c.Claimed && onLink < 0:
		routed, text := c.RoutedRequest("")
		return auditVerdict{NeedsAnnotation, text, granttext.Proposal{Privileges: routed, Subnets: subnets}}
	case c.OffLink:
		return toReview("%s is outside of the interface's subnet; trace shows what to do", c.Addr)
	case !c.Claimed:
		return toReview("no %s has shown that %s is its own address, so it may be forwarding another host's packets", c.NeighborProtocol(), c.Addr)
	case isOpen && c.IsWatched && len(nic.adoptedAddrs(c.Addr.Is6())) >= open.PerNIC:
		return toReview("the range of %s has addressesPerNIC: %d, and the NIC has reached that limit; if the guest needs this address too, raise the limit", c.Addr, open.PerNIC)
	case isOpen && c.IsWatched:
		return auditVerdict{need: NeedsTraffic}
	case onLink < 0:
		return toReview("%s is in no known subnet of the network; if it belongs there, add its subnet to spec.subnets of the grant for audit mode", c.Addr)
	}
	wants := granttext.Proposal{Addrs: []netip.Addr{c.Addr}, Subnets: subnets[onLink : onLink+1], Routers: gatewaysOf(c)}
	total := nic.addressesToAdopt(c.Addr.Is6())
	if !c.IsWatched || total > podnet.MaxAdoptedPerFamily {
		return auditVerdict{need: NeedsAnnotation, wants: wants}
	}
	wants.Adoption = true
	wants.AddressesPerNIC = total
	return auditVerdict{need: NeedsGrant, wants: wants}
}

// gatewaysOf returns the gateways that grants name, and then that of the port's lease. No guest's frames count.
func gatewaysOf(c *droprules.Case) []netip.Addr {
	return append(slices.Clone(c.Review.Gateways), c.Adoption.Gateway(), c.Gateway)
}

func (nic auditedNIC) adoptedAddrs(isIPv6 bool) (addrs []netip.Addr) {
	for _, adopted := range nic.port.Adoption.Addrs() {
		if adopted.Addr().Is6() == isIPv6 {
			addrs = append(addrs, adopted.Addr())
		}
	}
	return addrs
}

// addressesToAdopt counts the addresses of one family that the NIC has adopted, or claims without being known to be wrong.
func (nic auditedNIC) addressesToAdopt(isIPv6 bool) int {
	addrs := nic.adoptedAddrs(isIPv6)
	for _, s := range nic.senders {
		c := s.drop
		if c != nil && s.isClaim() && !c.OffLink && !c.IsRefused() && c.Owners.ReservedFor(propose.HostPrefix(c.Addr)) == "" && !slices.Contains(addrs, c.Addr) {
			addrs = append(addrs, c.Addr) // Another host may answer for it, as in a failover pair.
		}
	}
	return len(slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return addr.Is6() != isIPv6 }))
}

// judgeStation is for a further MAC address. Only a DHCP client can be a station.
func (nic auditedNIC) judgeStation(c *droprules.Case) auditVerdict {
	clients := slices.Clone(c.Stations)
	for _, s := range nic.senders {
		if dropreason.Reason(s.reason) == c.Reason && s.Protocol == protocolDHCP && !slices.Contains(clients, s.SourceMAC) {
			clients = append(clients, s.SourceMAC)
		}
	}
	fits := c.Granted.Stations < len(clients) && len(clients) <= podnet.MaxStations
	if !fits || len(c.FurtherStation()) == 0 || !slices.Contains(clients, c.Sample.SourceMAC) {
		return asTraced(NeedsAuditMode, c)
	}
	return auditVerdict{need: NeedsAnnotation, wants: granttext.Proposal{Privileges: podnet.Privileges{Stations: len(clients)}}}
}

// protocolDHCP is the Protocol of a DHCP client's frames.
const protocolDHCP = "DHCP"

func judgeVirtualMAC(c *droprules.Case) auditVerdict {
	_, knowsGateway := c.Owners.Holders[c.Gateway]
	if c.Request() != nil && (c.Review.Refusal == nil || c.Gateway.IsValid() && !knowsGateway) {
		return unchecked("the daemons could not find out whether another host has %s", c.VirtualMAC())
	}
	if remedy := c.RemedyForVirtualMAC(); len(remedy.Changes) == 0 {
		return toReview("%s is a virtual MAC address of VRRP: %s", c.VirtualMAC(), remedy.Text)
	}
	wants := granttext.Proposal{Privileges: podnet.Privileges{VirtualMACs: []string{c.VirtualMAC()}}}
	return auditVerdict{NeedsAnnotation, "check that no other group on the network has the virtual router ID of " + c.VirtualMAC(), wants}
}

// addressClaims has the attachments that have claimed each address. No probe finds a rival that uses it only at times.
type addressClaims map[netip.Addr][]*auditedNIC

func (f AuditFacts) claims() addressClaims {
	claims := addressClaims{}
	for _, r := range slices.Concat(f.Records, f.Others) {
		nic := &auditedNIC{Record: r, port: f.portOf(r)}
		for _, s := range sendersIn(r.Audit.Report) {
			if s.isClaim() {
				claims[s.Source] = append(claims[s.Source], nic)
			}
		}
	}
	return claims
}

func (s auditedSender) isClaim() bool {
	return dropreason.Reason(s.reason) == dropreason.ForeignAddress && s.Claimed && s.Source.IsGlobalUnicast()
}

// possibleRivals returns those of Others that have claimed an address which a chosen workload of another namespace uses.
func (f AuditFacts) possibleRivals() []assess.Record {
	namespaces := map[netip.Addr][]string{}
	for _, r := range f.Records {
		for _, s := range sendersIn(r.Audit.Report) {
			addr := addressIn(s.reason, s.Sample)
			namespaces[addr] = append(namespaces[addr], r.Pod.Namespace)
		}
	}
	return slices.DeleteFunc(slices.Clone(f.Others), func(r assess.Record) bool {
		isForeign := func(namespace string) bool { return namespace != r.Pod.Namespace }
		return !slices.ContainsFunc(sendersIn(r.Audit.Report), func(s auditedSender) bool {
			return s.isClaim() && slices.ContainsFunc(namespaces[s.Source], isForeign)
		})
	})
}

// objectionTo returns a verdict if a workload of another namespace has claimed a sender's address, perhaps on the same segment.
func (claims addressClaims) objectionTo(c droprules.Case) (v auditVerdict) {
	for _, other := range claims[c.Addr] {
		name := auditedName(other.Pod) + " in namespace " + other.Pod.Namespace
		switch p := other.port; {
		case other.Pod.Namespace == c.Namespace:
		case p == nil && podnet.NADName(other.NADKey) != podnet.NADName(c.NADKey):
			v = unchecked("%s has used %s too, and its node has not said on which VLAN", name, c.Addr)
		case p == nil, p.Network == c.Network, !p.IsRouted && !c.IsRouted && p.VLAN == c.VLAN:
			return toReview("%s has used %s too", name, c.Addr)
		}
	}
	return v
}
