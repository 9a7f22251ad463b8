// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// uplinkAddress is the address of a network's router in the site. The zero value stands for none.
type uplinkAddress struct {
	physicalNetwork string
	vlan            int
	address         string
}

func (s settings) uplinkAddress() uplinkAddress {
	if s.Address == "" {
		return uplinkAddress{}
	}
	address, _, _ := strings.Cut(s.Address, "/")
	return uplinkAddress{s.PhysicalNetworkName, s.VLANID, address}
}

// uplinkHolders has the network of each address. Two routers with one address would also have one MAC address.
type uplinkHolders map[uplinkAddress]string

// uplinksInUse returns the addresses of the routers in the database.
func (nets *networks) uplinksInUse() uplinkHolders {
	holders := uplinkHolders{}
	for network := range nets.rows.topologies.All() {
		if a := nets.rows.Get(rowgroup.Network(network)).settings().uplinkAddress(); a != (uplinkAddress{}) {
			holders[a] = min(cmp.Or(holders[a], network), network)
		}
	}
	return holders
}

// conflict says which other network has the address of a NAD's router; "" if none has.
func (h uplinkHolders) conflict(n *nad) string {
	a := n.settings().uplinkAddress()
	if holder := h[a]; holder != "" && holder != n.conf.Name {
		return fmt.Sprintf("ipam.relay.address: %s is in use on physical network %q, VLAN %d, by network %q: each network needs its own",
			a.address, a.physicalNetwork, a.vlan, holder)
	}
	return ""
}

// take gives a served NAD's network the address of its router, if it has one.
func (h uplinkHolders) take(n *nad) {
	if a := n.settings().uplinkAddress(); a != (uplinkAddress{}) {
		h[a] = n.conf.Name
	}
}
