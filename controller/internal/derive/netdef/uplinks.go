// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// uplinkReservations tracks which network's router uses which addresses on each VLAN, while the NADs are evaluated.
type uplinkReservations struct {
	nets *Networks
	// existing holds the addresses of the routers that exist, and reserved those of the NADs that have been accepted so
	// far.
	existing, reserved map[nbrows.VLAN][]netsettings.RouterAddresses
	disputes           networkConflicts
	// existingKeys and reservedKeys are the same for the keys of transit switches, which they map to networks.
	existingKeys map[int][]string
	reservedKeys map[int]string
	// nads has the valid NADs by network.
	nads map[string][]*input.NAD
	// routerMACs maps the uplink MAC addresses of each router that exists or is about to be created to the router's network.
	routerMACs map[macGroup]map[string]string
}

// findConflict returns a message that names the network, node or pod which already uses an address that a NAD's router needs,
// or "" if there is none. It also records the conflict in u.disputes.
func (u uplinkReservations) findConflict(n *input.NAD) string {
	s := n.Settings()
	c, ok := netsettings.RouterAddressesOf(s, n.Conf.Name)
	if !ok {
		return ""
	}
	if conflict := u.findTunnelKeyConflict(n); conflict != "" {
		return conflict
	}
	on := nbrows.VLANOfSettings(s)
	inUse := fmt.Sprintf(" is in use on %s, by ", on)
	if err := u.nets.checkNodeIP(on, c.Address); err != nil {
		return fmt.Sprintf("ipam.relay.address: %s is in use on %s: %v, and the router needs an address of its own", c.Address, on, err)
	}
	for i, other := range slices.Concat(u.existing[on], u.reserved[on]) {
		what := c.Overlap(other, s.NextHop)
		if what == "" || i < len(u.existing[on]) && !u.keepsOut(other.Network, c.Network, slices.Contains(u.existing[on], c)) {
			continue
		}
		if c.Address != other.Address && u.isInDatabase(on, c) && u.isInDatabase(on, other) {
			continue // v0.3.0 allowed subnets to overlap, and an upgrade must not end either network
		}
		u.disputes.addRejectedNAD(other.Network, u.nets.nadHasPods(n))
		return what + inUse + fmt.Sprintf("network %q: each network needs its own", other.Network)
	}
	port, found := u.portWithAddress(on, c.Address)
	if !found {
		return ""
	}
	hasAddress := func(other netsettings.RouterAddresses) bool {
		return other.Network == c.Network && other.Address == c.Address
	}
	if slices.ContainsFunc(u.existing[on], hasAddress) {
		u.disputes.addRejectedNAD(c.Network, true)
		return "" // a pod that comes later can't take the address from a running network
	}
	u.disputes.addPort(u.nets.LastKnownPort(port).Network, port)
	return fmt.Sprintf("ipam.relay.address: %s%spod %s: choose an address outside the VLAN's DHCP pool and static ranges", c.Address, inUse, port.PodName())
}

// keepsOut reports whether an existing network has precedence over another that needs the same. alsoHasIt says that the other's rows
// have that too. One of the two must then be served.
func (u uplinkReservations) keepsOut(existing, other string, alsoHasIt bool) bool {
	return u.nets.isKept(existing, u.nads[existing]) && !(alsoHasIt && u.nets.isKept(other, u.nads[other]))
}

// isInDatabase reports whether the northbound database has a router with these addresses on a VLAN.
func (u uplinkReservations) isInDatabase(on nbrows.VLAN, c netsettings.RouterAddresses) bool {
	s := u.nets.rows.Get(rowgroup.Network(c.Network)).Settings()
	stored, ok := netsettings.RouterAddressesOf(s, c.Network)
	return ok && stored == c && nbrows.VLANOfSettings(s) == on
}

// portWithAddress returns the port of a localnet network that has an address on a VLAN.
func (u uplinkReservations) portWithAddress(on nbrows.VLAN, a netip.Addr) (rowgroup.Key, bool) {
	for _, port := range slices.SortedFunc(u.nets.ports.ByIP.Get(a.String()), rowgroup.Key.Compare) {
		h := u.nets.LastKnownPort(port)
		s := u.nets.rows.LastKnownSettings(h.Network)
		if s.Segment(h.Network).HasOutsideHosts() && nbrows.VLANOfSettings(s) == on && h.HasAddr(a) {
			return port, true
		}
	}
	return rowgroup.Key{}, false
}

// reserve records that the network of a served NAD uses the addresses that its router needs.
func (u uplinkReservations) reserve(n *input.NAD) {
	s := n.Settings()
	if key := u.nets.tunnelKeyOf(n.Conf.Name, s); key != 0 {
		u.reservedKeys[key] = n.Conf.Name
	}
	u.reserveMACs(n.Conf.Name, s)
	if c, ok := netsettings.RouterAddressesOf(s, n.Conf.Name); ok && !slices.Contains(u.reserved[nbrows.VLANOfSettings(s)], c) {
		u.reserved[nbrows.VLANOfSettings(s)] = append(u.reserved[nbrows.VLANOfSettings(s)], c)
	}
}

// macGroup names the MAC addresses on a VLAN that have the same last byte. A port depends on the routers of its group,
// since a fact for each address would take memory for every port, and one for the VLAN would make all of its ports due.
type macGroup struct {
	nbrows.VLAN
	lastByte string
}

func macGroupOf(on nbrows.VLAN, mac string) macGroup {
	return macGroup{on, mac[strings.LastIndexByte(mac, ':')+1:]}
}

// reserveMACs records the MAC addresses that a network's router may have on its uplink.
func (u uplinkReservations) reserveMACs(network string, s netsettings.Settings) {
	address, err := netip.ParsePrefix(s.Address)
	if err != nil {
		return // the network has no router
	}
	router := topology.Router{Uplink: address}
	macs := []string{router.UplinkMAC().String()}
	for node := range strings.SplitSeq(s.Nodes, ",") {
		macs = append(macs, router.UplinkMACOn(node).String())
	}
	for _, mac := range macs {
		collections.Put(u.routerMACs, macGroupOf(nbrows.VLANOfSettings(s), mac), mac, network)
	}
}

// uplinksInUse returns the addresses of the routers that exist, according to the known settings of their networks.
func (nets *Networks) uplinksInUse(disputes networkConflicts, known map[string]netsettings.Settings, nads map[string][]*input.NAD) uplinkReservations {
	u := uplinkReservations{
		nets:         nets,
		existing:     map[nbrows.VLAN][]netsettings.RouterAddresses{},
		reserved:     map[nbrows.VLAN][]netsettings.RouterAddresses{},
		disputes:     disputes,
		existingKeys: map[int][]string{},
		reservedKeys: map[int]string{},
		nads:         nads,
		routerMACs:   map[macGroup]map[string]string{},
	}
	for _, network := range slices.Sorted(maps.Keys(known)) {
		s := known[network]
		if key := nets.tunnelKeyOf(network, s); key != 0 {
			u.existingKeys[key] = append(u.existingKeys[key], network)
		}
		u.reserveMACs(network, s)
		if c, ok := netsettings.RouterAddressesOf(s, network); ok {
			u.existing[nbrows.VLANOfSettings(s)] = append(u.existing[nbrows.VLANOfSettings(s)], c)
		}
	}
	return u
}

// checkRouterMAC returns an error if the router of a layer2 network uses a MAC address on a VLAN. A pod loses the
// address even if it had it first, because the MAC addresses of routers are easy to guess.
func (nets *Networks) checkRouterMAC(on nbrows.VLAN, mac string) error {
	if !topology.MayBeRouterMAC(mac) {
		return nil // most ports return here, and so add no dependency that has to be tracked
	}
	if network := nets.routerMACs.Get(macGroupOf(on, mac))[mac]; network != "" {
		return fmt.Errorf("the router of network %q has it on the same VLAN", network)
	}
	return nil
}

// checkReservedMAC returns an error if a node, or a router on the VLAN, has a MAC address.
func (nets *Networks) checkReservedMAC(on nbrows.VLAN, mac string) error {
	return cmp.Or(nets.nodeAddrs.CheckMAC(mac), nets.checkRouterMAC(on, mac))
}

// checkNodeIP returns an error if a node is likely to have an IP address on a VLAN.
func (nets *Networks) checkNodeIP(on nbrows.VLAN, a netip.Addr) error {
	return nets.nodeAddrs.CheckIP(on, a, nodeaddr.Likely)
}

func (nets *Networks) nodeSubnetsOn(on nbrows.VLAN) []netip.Prefix {
	return nets.nodeAddrs.SubnetsOn(on)
}

// CheckPortLacksReservedMAC returns an error if an existing port of a localnet network has the MAC address of a node or router.
func (nets *Networks) CheckPortLacksReservedMAC(k rowgroup.Key) error {
	h := nets.rows.Get(k)
	s := nets.rows.Get(rowgroup.Network(h.Network)).Settings()
	if !h.Present || !s.Segment(h.Network).HasOutsideHosts() {
		return nil
	}
	return nets.checkReservedMAC(nbrows.VLANOfSettings(s), h.MAC)
}

// If two switches request the same tunnel key, ovn-northd gives one of them another and only logs that. The zones might choose
// differently, and so join two networks.

// tunnelKeyOf returns the key of a network's transit switch, or 0 if it has none.
func (nets *Networks) tunnelKeyOf(network string, s netsettings.Settings) int {
	if !nets.objects.HasZones() || !s.Segment(network).IsRouted() {
		return 0
	}
	return topology.Layer2(network).TunnelKey(s.TunnelKey)
}

// findTunnelKeyConflict is the part of findConflict that is about the tunnel key.
func (u uplinkReservations) findTunnelKeyConflict(n *input.NAD) string {
	key := u.nets.tunnelKeyOf(n.Conf.Name, n.Settings())
	holder := u.reservedKeys[key]
	for _, other := range u.existingKeys[key] {
		if holder == "" && other != n.Conf.Name && u.keepsOut(other, n.Conf.Name, slices.Contains(u.existingKeys[key], n.Conf.Name)) {
			holder = other
		}
	}
	if holder == "" || holder == n.Conf.Name {
		return ""
	}
	u.disputes.addRejectedNAD(holder, u.nets.nadHasPods(n))
	return fmt.Sprintf("tunnel key %d is in use by network %q: set ipam.relay.tunnelKey to another number from %d to %d", key, holder, podnet.MinTunnelKey, podnet.MaxTunnelKey)
}
