// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/portrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Guards derives the ACLs and address sets that stop ports from using the addresses of others or acting as DHCP
// servers.
type Guards struct {
	derivations *derivation.Graph
	rows        *nbrows.Existing
	members     *nbrows.Memberships
	networks    *netdef.Networks
	ranges      *grants.Ranges
	arbiter     *arbiter.Arbiter
	policies    *policyrows.Policies
	learner     *learning.Learner
	podPorts    *portrows.Ports
}

// NewGuards returns the rules against spoofing.
func NewGuards(
	in input.Facts,
	nets *netdef.Networks,
	ranges *grants.Ranges,
	arb *arbiter.Arbiter,
	policies *policyrows.Policies,
	learner *learning.Learner,
	ports *portrows.Ports,
) *Guards {
	return &Guards{
		derivations: in.Derivations,
		rows:        in.Rows,
		members:     in.Members,
		networks:    nets,
		ranges:      ranges,
		arbiter:     arb,
		policies:    policies,
		learner:     learner,
		podPorts:    ports,
	}
}

// guestPortsListName returns the name of a member list that no database row uses. It lists this zone's ports on a network
// whose guests send DHCP requests to the external server, and not to OVN. The port security of such a port allows all
// IPv4 addresses at times. The list shows whether the network needs the ACLs that restrict the port then, and it keeps
// such a port from being created without them.
func guestPortsListName(network string) string { return "guests on " + network }

func (g *Guards) hasGuests(network string) bool {
	return g.members.HasMembers(guestPortsListName(network))
}

// antiSpoofingRows returns the ACLs, port groups and address sets that keep a network's ports from harming other hosts.
func (g *Guards) antiSpoofingRows(n *input.NAD) nbdb.Rows {
	names, guard := g.networks.Topology(n.Conf.Name), g.networks.PolicyNetwork(n.Conf.Name)
	on, physical := names.Switch, names.SitePort
	var rows nbdb.Rows
	if g.hasGuests(n.Conf.Name) {
		if g.needsPinnedAddresses(n.Conf.Name) {
			rows = guard.GuestGuard(on, physical)
			rows.ACLs = append(rows.ACLs, g.staticRangeACLs(n.Conf.Name)...)
		} else {
			rows = guard.LeasingGuestGuard(on, physical)
		}
		for _, more := range []nbdb.Rows{g.learner.NodeGuardRows(n.Conf.Name), g.learner.OVNKubeGuardRows(n.Conf.Name)} {
			rows.AddressSets = append(rows.AddressSets, more.AddressSets...)
			rows.ACLs = append(rows.ACLs, more.ACLs...)
		}
	}
	if group := guard.AnsweredPorts(); g.members.HasMembers(group.Name) {
		rows.PortGroups = append(rows.PortGroups, group)
		rows.ACLs = append(rows.ACLs, guard.AnsweredPortGuard(physical))
	}
	if names.ZonesPort != "" {
		rows.ACLs = append(rows.ACLs, guard.OtherZones(on, names.ZonesPort)...)
	}
	g.addAuditRows(&rows, n.Conf.Name)
	rows.ACLs = append(rows.ACLs, guard.PodGuard(on, physical, n.Conf.AllowDHCPServer)...)
	return rows
}

// staticRangeACLs keeps the guests that choose their address out of the static ranges. Each such guest makes its network need
// pinned addresses, so other networks can do without this ACL, which changes with every range.
func (g *Guards) staticRangeACLs(network string) []nbdb.ACL {
	reserved := g.ranges.ForNetwork(network)
	if g.learner.LetsGuestsChoose(network) { // only such guests can send from another network's ranges
		reserved = g.ranges.OnSegment(network)
	}
	prefixes := grants.IPv4PrefixesOf(reserved)
	if len(prefixes) == 0 {
		return nil
	}
	return []nbdb.ACL{g.networks.PolicyNetwork(network).StaticRangeGuard(g.networks.Topology(network).Switch, prefixes)}
}

// AddressSetsOfGuestPort returns the address sets and member lists that a guest's port in this zone belongs to. While its
// port security allows all IPv4 addresses, ACLs use these sets to limit what the guest may send.
//
// Whether the port is open is read from its database row and not from the pod's annotation, for two reasons. First, the
// ACLs match by MAC address, and a pod that is rejected for using another port's MAC address must not bring that port
// under them. Second, only the row shows that port security allows all addresses because the guest's leased address
// belongs to another port. That happens when a guest sends another guest's client identifier and gets its lease.
func (g *Guards) AddressSetsOfGuestPort(k rowgroup.Key, e input.Entry, network string) []nbrows.Membership {
	group, guard := rowgroup.Network(network), g.networks.PolicyNetwork(network)
	open := guard.OpenGuests().Name
	g.derivations.Begin(rowgroup.Slots(network))
	out := []nbrows.Membership{{Group: group, Row: guestPortsListName(network), Element: k.PortName()}}
	out = append(out, g.guardedNetworkMemberships(k, e, network)...)
	out = append(out, g.dhcpSourceMemberships(e, network)...)
	for _, mac := range policy.OpenGuestsPadding() {
		out = append(out, nbrows.Membership{Group: group, Row: open, Element: mac})
	}
	now := g.rows.Get(k).AsForwarded()
	next := g.nextRow(k).AsForwarded()
	for _, client := range now.Clients() {
		if client.NeedsAntiSpoofingACLs() && !next.HasMAC(client.MAC) { // a previous MAC address stays restricted until the row has changed
			out = append(out, nbrows.Membership{Group: group, Row: open, Element: client.MAC}, replySlotMembership(network, client))
		}
	}
	out = append(out, g.learner.UnseenMemberships(k, network, next)...)
	for _, client := range next.Clients() {
		if !client.NeedsAntiSpoofingACLs() {
			continue
		}
		out = append(out, nbrows.Membership{Group: group, Row: open, Element: client.MAC})
		if client.MAC == next.MAC && g.learner.LearnsAddressOf(k) { // a station never chooses its address
			out = append(out, nbrows.Membership{Group: group, Row: guard.ChoosingGuests().Name, Element: client.MAC})
			if g.learner.FollowsOVNKubeGuest(e) {
				out = append(out, nbrows.Membership{Group: group, Row: guard.OVNKubeGuests().Name, Element: client.MAC})
			}
			continue
		}
		if !next.Audited {
			out = append(out, replySlotMembership(network, client))
		}
		for _, a := range client.OwnIPv4() {
			if g.arbiter.MayUseWhileOpen(k, network, a) {
				out = append(out, aclSlotMembership(network, client.MAC, a.String()))
			}
		}
	}
	return out
}

// nextRow returns the summary of a port's row as it is about to be.
func (g *Guards) nextRow(k rowgroup.Key) nbrows.Summary {
	desired := g.podPorts.DesiredPort(k)
	if desired.Keep {
		return g.rows.Get(k)
	}
	return nbrows.Summarize(k, desired.Rows)
}

// dhcpSourceMemberships lets a guest whose port is open send to DHCP servers from the address that its node has
// reported, unless that is somebody else's.
func (g *Guards) dhcpSourceMemberships(e input.Entry, network string) []nbrows.Membership {
	if !e.Source.Is4() || e.Source.IsUnspecified() || g.arbiter.BelongsToOther(e.Key, network, e.Source) {
		return nil
	}
	return []nbrows.Membership{{Group: rowgroup.Network(network), Row: g.networks.PolicyNetwork(network).DHCPSources().Name, Element: e.Source.String()}}
}

// StrictestMemberships returns the memberships of a port whose own can't be derived. The port is isolated wherever any
// policy of its namespace isolates, is allowed nothing, and stays under the ACLs for open ports.
func (g *Guards) StrictestMemberships(k rowgroup.Key) (out []nbrows.Membership) {
	h := g.rows.Get(k)
	if !h.Present {
		return nil
	}
	n := g.networks.PolicyNetwork(h.Network)
	for _, d := range policy.Directions() {
		out = append(out, nbrows.Membership{Group: rowgroup.Deny(h.Network, k.Namespace(), d), Row: n.DenyGroup(k.Namespace(), d).Name, Element: k.PortName()})
	}
	group := rowgroup.Network(h.Network)
	for _, client := range h.AsForwarded().Clients() {
		if client.NeedsAntiSpoofingACLs() {
			out = append(out, nbrows.Membership{Group: group, Row: guestPortsListName(h.Network), Element: k.PortName()})
			out = append(out, nbrows.Membership{Group: group, Row: n.OpenGuests().Name, Element: client.MAC})
		}
	}
	return out
}

// The open port of an ordinary guest passes only the addresses that are listed for it. No such list is possible for a guest
// that chooses its address, routes for others, or bridges stations that arrive with a lease. While a zone has such a guest,
// the network's guard lists what is forbidden instead: the pinned addresses of all zones.

// guardedNetworksListName returns the name of a member list that no database row uses. It lists the networks whose
// PinnedAddresses in this zone must have the addresses of a network's ports.
func guardedNetworksListName(network string) string { return "guarded against " + network }

// GuardedNetworks returns the members of that list.
func (g *Guards) GuardedNetworks(network string) []string {
	name := guardedNetworksListName(network)
	if !g.members.HasMembers(name) {
		return nil
	}
	return slices.Collect(g.members.MembersOf(name).All())
}

// needsPinnedAddresses reports whether a network's guard has to list the forbidden addresses.
func (g *Guards) needsPinnedAddresses(network string) bool {
	return slices.Contains(g.GuardedNetworks(network), network)
}

// guardedNetworkMemberships records which networks' pinned addresses a guest's port needs. A guest that chooses or
// forwards needs them even while it is pinned, because they would otherwise all be written each time that its port opens.
func (g *Guards) guardedNetworkMemberships(k rowgroup.Key, e input.Entry, network string) (out []nbrows.Membership) {
	var against []string
	switch {
	case g.learner.LetsGuestsChoose(network):
		against = append([]string{network}, g.networks.Neighbors.Get(network)...)
	case g.learner.LearnsAddressOf(k) || e.MaxStations() > 0 || g.mayRoute(k, e) || hasUnknownDHCPSource(e):
		against = []string{network}
	}
	for _, other := range against {
		out = append(out, nbrows.Membership{Group: rowgroup.Network(network), Row: guardedNetworksListName(other), Element: network})
	}
	return out
}

// hasUnknownDHCPSource reports whether a guest's port is open, and its node doesn't say from which address the guest may
// renew a lease. Node daemons up to v0.4.0 never say that.
func hasUnknownDHCPSource(e input.Entry) bool {
	isOpen := e.State == podnet.StateOpen || e.State == podnet.StateLost
	return isOpen && e.LeasesIPv4() && !e.Source.IsValid()
}

// mayRoute reports whether a guest's port may have routed prefixes. The row of a port that is kept unchanged can have
// some that its entry doesn't show.
func (g *Guards) mayRoute(k rowgroup.Key, e input.Entry) bool {
	if len(e.Static.Privileges().RoutedPrefixes) > 0 {
		return true
	}
	return g.podPorts.DesiredPort(k).Keep && g.rows.Get(k).GrantedSources != ""
}

// ReservedAddressMembers returns what a port adds to the address set PinnedAddresses, which a guest without a confirmed
// address may not send from. The set holds the addresses of all ports except those of such guests, in all zones, as
// well as virtual IPs and the addresses of gateways and DHCP servers. known is false if the port's annotation entry,
// network or node is unknown. If its row is kept unchanged for that reason, the addresses are taken from the row.
//
// The address of a guest of ovnkube-node is never confirmed. Where guests may choose their addresses, the set holds it all
// the same, and an ACL of the guest's own port allows it.
func (g *Guards) ReservedAddressMembers(k rowgroup.Key, p *input.Pod, e input.Entry, network string, known bool) []nbrows.Membership {
	guarded := g.GuardedNetworks(network)
	if len(guarded) == 0 {
		return nil
	}
	var taken, ofOVNKubeGuest []netip.Addr
	if known {
		running := g.networks.EntryWithGuest(p, e)
		for _, a := range g.arbiter.AllowedOnPort(p, e, network) {
			if e.IsOVNKubeGuest() {
				ofOVNKubeGuest = append(ofOVNKubeGuest, a.Addr())
			} else if a.IsOwn() && !e.ClientWithMAC(a.MAC).HasUnconfirmedGuestAddress() && !running.ClientWithMAC(a.MAC).HasUnconfirmedGuestAddress() {
				taken = append(taken, a.Addr())
			}
		}
		taken = append(taken, e.Static.VirtualIPs()...)
		taken = append(taken, e.Gateways...)
		taken = append(taken, e.Server)
		taken = append(taken, g.networks.LayoutOfPort(k).GatewayAndServer()...)
	} else if h := g.rows.Get(k); g.podPorts.DesiredPort(k).Keep {
		taken = nbrows.ParseIPv4List(h.Virtual)
		for _, client := range h.Clients() {
			if !client.Open {
				taken = append(taken, client.OwnIPv4()...)
			}
		}
	}
	var out []nbrows.Membership
	for _, on := range guarded {
		pinned := g.networks.PolicyNetwork(on).PinnedAddresses().Name
		forbidden := taken
		if len(ofOVNKubeGuest) > 0 && g.learner.LetsGuestsChoose(on) {
			forbidden = slices.Concat(taken, ofOVNKubeGuest)
		}
		for _, a := range forbidden {
			if a.Is4() {
				out = append(out, nbrows.Membership{Group: rowgroup.Network(on), Row: pinned, Element: a.String()})
			}
		}
	}
	return out
}

// addAuditRows adds the port groups and ACLs for a network's ports in audit mode, if it has any.
func (g *Guards) addAuditRows(rows *nbdb.Rows, network string) {
	add := func(group nbdb.PortGroup, acls []nbdb.ACL) {
		if g.members.HasMembers(group.Name) {
			rows.PortGroups = append(rows.PortGroups, group)
			rows.ACLs = append(rows.ACLs, acls...)
		}
	}
	guard := g.networks.PolicyNetwork(network)
	add(guard.AuditedPorts())
	add(guard.UntrackedPorts())
}

// GroupsOfAuditedPort returns the port groups that a port belongs to if it is in audit mode. present are its other memberships.
func (g *Guards) GroupsOfAuditedPort(k rowgroup.Key, network string, present []nbrows.Membership) []nbrows.Membership {
	if !g.nextRow(k).Audited {
		return nil
	}
	guard := g.networks.PolicyNetwork(network)
	audited, _ := guard.AuditedPorts()
	out := []nbrows.Membership{{Group: rowgroup.Network(network), Row: audited.Name, Element: k.PortName()}}
	if slices.ContainsFunc(present, func(m nbrows.Membership) bool { return m.Group.Kind == rowgroup.KindDeny }) {
		return out
	}
	untracked, _ := guard.UntrackedPorts()
	return append(out, nbrows.Membership{Group: rowgroup.Network(network), Row: untracked.Name, Element: k.PortName()})
}
