// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// siteClaim is what only one network's router can have on a VLAN.
type siteClaim struct {
	physicalNetwork string
	vlan            int
	// field is where a NAD has the value.
	field, value string
}

// siteClaims returns the router's address, from which its MAC address follows, and the next hop's route to the subnet.
func (s settings) siteClaims() []siteClaim {
	if s.Address == "" {
		return nil
	}
	return []siteClaim{
		{s.PhysicalNetworkName, s.VLANID, "ipam.relay.address", s.routerAddress()},
		{s.PhysicalNetworkName, s.VLANID, "subnets", s.Subnet + " behind " + s.NextHop},
	}
}

// routerAddress returns the router's address on the uplink; "" without a router.
func (s settings) routerAddress() string {
	address, _, _ := strings.Cut(s.Address, "/")
	return address
}

// uplinks knows which network has which claim, while NADs are decided.
type uplinks struct {
	nets    *networks
	holders map[siteClaim]string
}

// uplinksInUse returns the claims of the routers in the database.
func (nets *networks) uplinksInUse() uplinks {
	u := uplinks{nets, map[siteClaim]string{}}
	for _, network := range slices.Sorted(maps.Keys(maps.Collect(nets.rows.topologies.All()))) {
		for _, c := range nets.rows.Get(rowgroup.Network(network)).settings().siteClaims() {
			u.holders[c] = cmp.Or(u.holders[c], network)
		}
	}
	return u
}

// conflict says who else has what a NAD's router needs; "" if nobody has.
func (u uplinks) conflict(n *nad) string {
	for _, c := range n.settings().siteClaims() {
		holder := u.holders[c]
		if holder == n.conf.Name {
			continue // a pod that comes later can't take the address from a running network
		}
		inUse := fmt.Sprintf("%s: %s is in use on physical network %q, VLAN %d, by ", c.field, c.value, c.physicalNetwork, c.vlan)
		if holder != "" {
			return inUse + fmt.Sprintf("network %q: each network needs its own", holder)
		}
		if port, ok := u.podWith(c); ok {
			return inUse + "pod " + port.PodName() + ": choose an address outside the VLAN's DHCP pool and static ranges"
		}
	}
	return ""
}

// podWith returns the port of a localnet network that has the value of a claim as its address.
func (u uplinks) podWith(c siteClaim) (rowgroup.Key, bool) {
	for _, port := range slices.SortedFunc(u.nets.ports.byIP.Get(c.value), rowgroup.Key.Compare) {
		h := u.nets.rows.Get(port)
		s := u.nets.rows.Get(rowgroup.Network(h.network)).settings()
		onVLAN := s.Topology == "" && s.PhysicalNetworkName == c.physicalNetwork && s.VLANID == c.vlan
		if onVLAN && slices.Contains(h.allAddrs(), c.value) {
			return port, true
		}
	}
	return rowgroup.Key{}, false
}

// take gives the claims of a served NAD to its network.
func (u uplinks) take(n *nad) {
	for _, c := range n.settings().siteClaims() {
		u.holders[c] = n.conf.Name
	}
}
