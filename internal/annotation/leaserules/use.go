// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are ways in which an interface works without a lease, for DHCPClient.OtherUse.
const (
	UseOfIPv6  = "the interface has an IPv6 address"
	adoptedUse = "the guest has adopted an address"
	auditedUse = "audit mode lets the guest's other traffic pass"
)

// OtherUses says, by NAD key, how the NICs in the annotation of a VM's pod are seen to work apart from their own IPv4 leases. Each
// text is a clause for a message. A NIC that shows no such use has none.
func OtherUses(annotation string) map[string]string {
	networks, _ := podnet.ParseNetworks(annotation) // An unreadable annotation or entry shows no use.
	audits := audit.Read(annotation)
	uses := map[string]string{}
	keyOfInterface := map[string]string{}
	var working, trunks []string
	for _, key := range networks.Keys() {
		e, _, _ := networks.Entry(key)
		keyOfInterface[e.NIC.Interface] = key
		uses[key] = otherUseIn(e, audits[key])
		if uses[key] == "" && (e.DHCP.State != podnet.StateBound || !e.Leased().IsValid()) {
			continue
		}
		working = append(working, key)
		if parent := trunk.ParentOf(e.NIC.Interface); parent != "" {
			trunks = append(trunks, parent)
		}
	}
	for _, parent := range trunks {
		uses[keyOfInterface[parent]] = "the guest uses the NIC's tagged VLANs"
		working = append(working, keyOfInterface[parent])
	}
	for key, use := range uses {
		if slices.ContainsFunc(working, func(other string) bool { return portaddr.AreSiblings(key, other) }) {
			uses[key] = cmp.Or(use, "the guest uses another NIC on the same network, as with a bond")
		}
	}
	return uses
}

func otherUseIn(e podnet.Entry, mode audit.State) string {
	addresses := portaddr.OfNIC(e, true)
	switch {
	case len(addresses.From(portaddr.Adopted, portaddr.Confirmed)) > 0:
		return adoptedUse
	case slices.ContainsFunc(e.Stations, func(s podnet.Station) bool { return s.State == podnet.StateBound }):
		return "a DHCP client behind the NIC has a lease"
	case mode.IsActive() && len(mode.Report.WouldDrop) > 0:
		return auditedUse
	case slices.ContainsFunc(addresses.Own().IPv6().Addrs(), netip.Addr.IsGlobalUnicast):
		return UseOfIPv6
	}
	return ""
}
