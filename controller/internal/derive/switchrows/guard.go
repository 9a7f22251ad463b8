// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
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
