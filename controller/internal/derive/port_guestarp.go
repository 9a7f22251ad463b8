// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Since 24.03.9, 25.09.4 and 26.03.2, OVN answers ARP and neighbor discovery from the physical network too, on the port's
// node and from the port's MAC address. Nothing in this cluster's pods shows that a guest has migrated to another cluster,
// so these answers would make the switches send its traffic to the node that it has left. Therefore a guest on a localnet
// network always answers for itself.

// seriesWithoutARPOption is the only series of OVN that gives such answers and lacks optionNoARPResponder.
const seriesWithoutARPOption = "24.03"

// SetNorthdVersion records the version of ovn-northd, which is "" if it is not known.
func (st *State) SetNorthdVersion(version string) {
	st.networks.lacksARPOption.Set(podnet.TopologyLocalnet, true, strings.HasPrefix(version, seriesWithoutARPOption+"."))
}

// stopARPAnswersForGuest keeps OVN from answering for the port of a guest on a localnet network.
//
// If OVN lacks the option for that, the port lists no IP address of its own. That is not possible while OVN needs the address
// to answer the guest's DHCP client, or to announce the guest.
func (pp *podPorts) stopARPAnswersForGuest(row *nbdb.Port, port admittedPort) {
	if port.pod.vm == "" || !port.layout.learnsLocations() {
		return
	}
	row.Options[optionNoARPResponder] = "true"
	needsAddress := row.DHCPv4Options != "" || row.Options[optionNoAnnouncement] == "false"
	if needsAddress || !pp.networks.lacksARPOption.Get(podnet.TopologyLocalnet) {
		return
	}
	own := port.entry.mac + " "
	i := slices.IndexFunc(row.Addresses, func(element string) bool { return strings.HasPrefix(element, own) })
	if i < 0 {
		return
	}
	row.ExternalIDs[ownAddressesKey] = cmp.Or(row.ExternalIDs[ownAddressesKey], strings.TrimPrefix(row.Addresses[i], own))
	row.Addresses[i] = port.entry.mac
}
