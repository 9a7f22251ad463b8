// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// spoofingGuards derives the ACLs and address sets that stop ports from using the addresses of others or acting as DHCP
// servers.
type spoofingGuards struct {
	derivations *graph
	rows        *existingRows
	members     *groupMemberships
	networks    *networks
	ranges      *staticRanges
	arbiter     *addressArbiter
	policies    *policyObjects
	learner     *AddressLearner
	podPorts    *podPorts
}

func newSpoofingGuards(st *State) *spoofingGuards {
	return &spoofingGuards{
		derivations: st.derivations,
		rows:        st.rows,
		members:     st.members,
		networks:    st.networks,
		ranges:      st.ranges,
		arbiter:     st.arbiter,
		policies:    st.policies,
		learner:     st.learner,
		podPorts:    st.podPorts,
	}
}

// guestPortsListName returns the name of a member list that no database row uses. It lists this zone's ports on a network
// whose guests send DHCP requests to the external server, and not to OVN. The port security of such a port allows all
// IPv4 addresses at times. The list shows whether the network needs the ACLs that restrict the port then, and it keeps
// such a port from being created without them.
func guestPortsListName(network string) string { return "guests on " + network }

func (g *spoofingGuards) hasGuests(network string) bool {
	return g.members.hasMembers(guestPortsListName(network))
}

// antiSpoofingRows returns the ACLs, port groups and address sets that keep a network's ports from harming other hosts.
func (g *spoofingGuards) antiSpoofingRows(n *nad) nbdb.Rows {
	names, guard := g.networks.topology(n.conf.Name), g.networks.policyNetwork(n.conf.Name)
	on, physical := names.Switch, names.SitePort
	var rows nbdb.Rows
	if g.hasGuests(n.conf.Name) {
		if g.needsPinnedAddresses(n.conf.Name) {
			rows = guard.GuestGuard(on, physical)
			rows.ACLs = append(rows.ACLs, g.staticRangeACLs(n.conf.Name)...)
		} else {
			rows = guard.LeasingGuestGuard(on, physical)
		}
		nodes := g.learner.nodeGuardRows(n.conf.Name)
		rows.AddressSets = append(rows.AddressSets, nodes.AddressSets...)
		rows.ACLs = append(rows.ACLs, nodes.ACLs...)
	}
	if group := guard.AnsweredPorts(); g.members.hasMembers(group.Name) {
		rows.PortGroups = append(rows.PortGroups, group)
		rows.ACLs = append(rows.ACLs, guard.AnsweredPortGuard(physical))
	}
	rows.ACLs = append(rows.ACLs, guard.PodGuard(on, physical, n.conf.AllowDHCPServer)...)
	return rows
}

// staticRangeACLs keeps the guests that choose their address out of the static ranges. Each such guest makes its network need
// pinned addresses, so other networks can do without this ACL, which changes with every range.
func (g *spoofingGuards) staticRangeACLs(network string) []nbdb.ACL {
	reserved := g.ranges.forNetwork(network)
	if g.learner.letsGuestsChoose(network) { // only such guests can send from another network's ranges
		reserved = g.ranges.onSegment(network)
	}
	prefixes := ipv4PrefixesOf(reserved)
	if len(prefixes) == 0 {
		return nil
	}
	return []nbdb.ACL{g.networks.policyNetwork(network).StaticRangeGuard(g.networks.topology(network).Switch, prefixes)}
}

// addressSetsOfGuestPort returns the address sets and member lists that a guest's port in this zone belongs to. While its
// port security allows all IPv4 addresses, ACLs use these sets to limit what the guest may send.
//
// Whether the port is open is read from its database row and not from the pod's annotation, for two reasons. First, the
// ACLs match by MAC address, and a pod that is rejected for using another port's MAC address must not bring that port
// under them. Second, only the row shows that port security allows all addresses because the guest's leased address
// belongs to another port. That happens when a guest sends another guest's client identifier and gets its lease.
func (g *spoofingGuards) addressSetsOfGuestPort(k rowgroup.Key, e annotationEntry, network string) []membership {
	group, guard := rowgroup.Network(network), g.networks.policyNetwork(network)
	open := guard.OpenGuests().Name
	g.derivations.Begin(rowgroup.Slots(network))
	out := []membership{{group, guestPortsListName(network), k.PortName()}}
	out = append(out, g.guardedNetworkMemberships(k, e, network)...)
	out = append(out, g.dhcpSourceMemberships(e, network)...)
	for _, mac := range policy.OpenGuestsPadding() {
		out = append(out, membership{group, open, mac})
	}
	now := g.rows.Get(k).asForwarded()
	next := now
	if desired := g.podPorts.desiredPort(k); !desired.Keep {
		next = summarizeRows(k, desired.Rows).asForwarded()
	}
	for _, client := range now.clients() {
		if client.needsAntiSpoofingACLs() && !next.hasMAC(client.mac) { // a previous MAC address stays restricted until the row has changed
			out = append(out, membership{group, open, client.mac}, replySlotMembership(network, client))
		}
	}
	out = append(out, g.learner.unseenMemberships(k, network, next)...)
	for _, client := range next.clients() {
		if !client.needsAntiSpoofingACLs() {
			continue
		}
		out = append(out, membership{group, open, client.mac})
		if client.mac == next.mac && g.learner.learnsAddressOf(k) { // a station never chooses its address
			out = append(out, membership{group, guard.ChoosingGuests().Name, client.mac})
			continue
		}
		out = append(out, replySlotMembership(network, client))
		for _, a := range client.ownIPv4() {
			if g.arbiter.mayUseWhileOpen(k, network, a) {
				out = append(out, aclSlotMembership(network, client.mac, a.String()))
			}
		}
	}
	return out
}

// dhcpSourceMemberships lets a guest whose port is open send to DHCP servers from the address that its node has
// reported, unless that is somebody else's.
func (g *spoofingGuards) dhcpSourceMemberships(e annotationEntry, network string) []membership {
	if !e.Source.Is4() || e.Source.IsUnspecified() || g.arbiter.belongsToOther(e.key, network, e.Source) {
		return nil
	}
	return []membership{{rowgroup.Network(network), g.networks.policyNetwork(network).DHCPSources().Name, e.Source.String()}}
}
