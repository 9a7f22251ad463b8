// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package lookup finds an IP or MAC address in the entries of pods, for the commands that accept one in place of a name.
package lookup

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Holding says what an attachment has to do with an address.
type Holding struct {
	NADKey string
	// How stands between the address and the workload in a sentence, as "was adopted by" does.
	How string
	// IsHeld says that the address is the workload's. Otherwise the workload has only had it, asked for it, or used it.
	IsHeld bool
}

// Holdings returns those attachments of a pod whose entries show that it has or has used an address.
func Holdings(pod *corev1.Pod, address Address) (holdings []Holding) {
	if podend.Completed(pod) {
		return nil
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // It has no keys if it can't be read.
	recordOf := assess.RecordsOf(pod)
	for _, key := range networks.Keys() {
		e, _, err := networks.Entry(key)
		if err != nil || e.IPAMMode != podnet.IPAMTypeDHCP {
			continue
		}
		if how, isHeld := relationTo(recordOf(key, e), address); how != "" {
			holdings = append(holdings, Holding{NADKey: key, How: how, IsHeld: isHeld})
		}
	}
	return holdings
}

// isEither reports whether the address is one of two, which may be zero values.
func (a Address) isEither(ip netip.Addr, mac string) bool {
	return a == Address{IP: ip} || a == Address{MAC: mac}
}

const (
	howRejected = "was rejected for"
	howFormer   = "was earlier leased to"
)

var howHeld = map[portaddr.Source]string{
	portaddr.Lease:       "is the address of",
	portaddr.DynamicIPv6: "is an address of",
	portaddr.Static:      "is a static address of",
	portaddr.Virtual:     "is a virtual IP of",
	portaddr.Adopted:     "was adopted by",
}

var howNotHeld = map[portaddr.Phase]string{portaddr.Requested: "is requested by", portaddr.Rejected: howRejected, portaddr.Lost: howFormer}

// relationTo returns the fields of a Holding. how is "" if the attachment has nothing to do with the address.
func relationTo(r assess.Record, a Address) (how string, isHeld bool) {
	for _, p := range r.PortProblems {
		if !p.Advisory && a.isEither(p.Fact.Address, p.Fact.MAC) {
			return howRejected, false
		}
	}
	e := r.Entry
	for _, listed := range portaddr.OfNIC(e, podnet.VMName(r.Pod) != "") {
		if listed.Addr() == a.IP {
			return cmp.Or(howNotHeld[listed.Phase], howHeld[listed.Source]), howNotHeld[listed.Phase] == ""
		}
	}
	for _, s := range e.Stations {
		if a.isEither(s.Addr.Addr(), s.MAC) {
			return "is used by a nested DHCP client behind", e.Admission.Admits(s.MAC)
		}
	}
	switch {
	case a.MAC == e.MAC.String():
		return "is the MAC address of", true
	case a.IP == podnet.LinkLocal(e.MAC):
		return "is derived from the MAC address of", true
	case e.Static.Granted() && slices.Contains(e.Static.Privileges().VirtualMACs, a.MAC):
		return "is a virtual MAC address of", true
	}
	return indirectRelationTo(r, a), false
}

// indirectRelationTo returns Holding.How for an address that the attachment doesn't have.
func indirectRelationTo(r assess.Record, a Address) string {
	e := r.Entry
	isRejected := func(claim podnet.RejectedClaim) bool { return a.isEither(claim.Addr, "") }
	switch {
	case hasAudited(r, a):
		return "was seen in audit mode in frames from"
	case e.Adoption != nil && slices.ContainsFunc(e.Adoption.Rejected, isRejected):
		return howRejected
	case a.isEither(e.DHCP.Former, ""), a.isEither(e.DHCP.Renewal.Lapsed, ""):
		return howFormer
	case a.isEither(e.DHCP.Source, "") && !a.IP.IsUnspecified():
		return "was used by the DHCP client of"
	}
	for _, p := range r.NodeProblems {
		if a.isEither(p.DHCP.Address, "") {
			return howFormer
		}
		if a.isEither(p.Fact.Address, p.Fact.MAC) {
			return "is named in the problem " + p.Reason + " of"
		}
	}
	return ""
}

func hasAudited(r assess.Record, a Address) bool {
	report := r.Audit.Report
	if report == nil {
		return false
	}
	for _, s := range droprules.SentSamples(report) {
		if a.isEither(s.Source, s.SourceMAC) || a.isEither(s.Source, s.ARPSenderMAC) {
			return true
		}
	}
	return slices.ContainsFunc(report.MACs, func(mac string) bool { return a.isEither(report.Addrs[mac], mac) })
}

// SiteRole returns a text such as "the gateway of network shop/lan" if a pod relies on the host with an address, or else "".
func SiteRole(pod *corev1.Pod, address Address) string {
	annotation := podnet.AnnotationKeyOf(pod)
	if !address.IP.IsValid() || podend.Completed(pod) || !strings.Contains(annotation.Value(pod), address.String()) {
		return ""
	}
	networks, _ := annotation.Networks(pod) // It has no keys if it can't be read.
	for _, key := range networks.Keys() {
		e, _, err := networks.Entry(key)
		if err != nil || e.IPAMMode != podnet.IPAMTypeDHCP {
			continue
		}
		var roles []string
		if slices.Contains(e.Gateways, address.IP) {
			roles = append(roles, siterules.RoleGateway)
		}
		if e.DHCP.Server == address.IP {
			roles = append(roles, siterules.RoleDHCPServer)
		}
		if len(roles) > 0 {
			return fmt.Sprintf("the %s of network %s", strings.Join(roles, " and "), podnet.NADName(key))
		}
	}
	return ""
}
