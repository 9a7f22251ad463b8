// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	return droprules.DropReason(s.reason) == droprules.DropForeignAddress && s.Claimed && s.Source.IsGlobalUnicast()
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
