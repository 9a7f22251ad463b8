// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Since 24.03.9, 25.09.4 and 26.03.2, OVN answers ARP and neighbor discovery from the physical network too, on the port's
// node and from the port's MAC address. Nothing in this cluster's pods shows that a guest has migrated to another cluster,
// so these answers would make the switches send its traffic to the node that it has left. Therefore a guest on a localnet
// network always answers for itself. So does one on a layer2 network with zones, whose transit switches would learn the zone that
// it has just left.

// stopARPAnswersForGuest keeps OVN from answering for the port of such a guest.
//
// If OVN lacks the option for that, the port lists no IP address of its own. That is not possible while OVN needs the address
// to answer the guest's DHCP client, or to announce the guest.
func (pp *Ports) stopARPAnswersForGuest(row *nbdb.Port, port admittedPort) {
	if port.pod.VM == "" || !port.layout.LearnsLocations() && !pp.objects.HasZones() {
		return
	}
	row.Options[nbrows.OptionNoARPResponder] = "true"
	needsAddress := row.DHCPv4Options != "" || row.Options[nbrows.OptionNoAnnouncement] == "false"
	if needsAddress || !pp.networks.LacksARPOption.Get(podnet.TopologyLocalnet) {
		return
	}
	own := port.entry.MAC + " "
	i := slices.IndexFunc(row.Addresses, func(element string) bool { return strings.HasPrefix(element, own) })
	if i < 0 {
		return
	}
	row.ExternalIDs[nbrows.OwnAddressesKey] = cmp.Or(row.ExternalIDs[nbrows.OwnAddressesKey], strings.TrimPrefix(row.Addresses[i], own))
	row.Addresses[i] = port.entry.MAC
}

// leaveARPToGuest removes the adopted addresses after a port's first address from the column addresses. An OVN that lacks
// nbrows.OptionNoARPResponder would answer for them in the guest's place, so their holder would never be silent. The router of a layer2
// network needs them in that column, but such a network also needs a newer OVN.
func leaveARPToGuest(row *nbdb.Port, port admittedPort) {
	if len(port.entry.AdoptedGrants()) == 0 || segment.Of(row.ExternalIDs[nbrows.TopologyKey], port.network, "", 0).IsRouted() {
		return
	}
	listed := slices.DeleteFunc(slices.Clone(port.addrs), func(a netip.Addr) bool {
		return a != port.addrs[0] && port.entry.Adoption.Grants(a)
	})
	if len(listed) < len(port.addrs) {
		row.Addresses = []string{port.entry.MAC + " " + nbrows.JoinAddrs(listed)}
		row.ExternalIDs[nbrows.OwnAddressesKey] = nbrows.JoinAddrs(port.addrs)
	}
}
