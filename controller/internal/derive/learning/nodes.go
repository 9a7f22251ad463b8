// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Neither a DHCP server nor a probe vouches for an address that a guest chooses. So such a guest can't have the address of
// a node that is even possibly on its VLAN. Its port is open while it chooses, so ACLs have to enforce that.

// vlanOfChoosingGuests returns the VLAN of a localnet network whose guests may choose their addresses, and false for any
// other network.
func (l *Learner) vlanOfChoosingGuests(network string) (nbrows.VLAN, bool) {
	if !l.LetsGuestsChoose(network) || !l.networks.HasOutsideHosts(network) {
		return nbrows.VLAN{}, false
	}
	return nbrows.VLANOf(l.networks.Served.Get(network)[0].Conf), true
}

// checkNoNodeMayHave returns an error if a guest can't choose an address because of a node.
func (l *Learner) checkNoNodeMayHave(network string, a netip.Addr) error {
	on, ok := l.vlanOfChoosingGuests(network)
	if !ok {
		return nil
	}
	return l.nodeAddrs.CheckIP(on, a, nodeaddr.Possible)
}

// UpdateNodeAddressSet derives the members of a network's address set NodeAddresses.
func (l *Learner) UpdateNodeAddressSet(k rowgroup.Key) {
	network := k.Network()
	on, ok := l.vlanOfChoosingGuests(network)
	if !ok {
		l.members.ReplaceForPort(k, nil)
		l.derivations.End(k) // UpdateNADStatus begins it again
		return
	}
	group, set := rowgroup.Network(network), l.networks.PolicyNetwork(network).NodeAddresses().Name
	var members []nbrows.Membership
	for _, a := range l.nodeAddrs.PossibleIPv4On(on) {
		members = append(members, nbrows.Membership{Group: group, Row: set, Element: a.String()})
	}
	l.members.ReplaceForPort(k, members)
}

// NodeGuardRows returns the rows that keep the guests of a network from choosing the address of a node.
func (l *Learner) NodeGuardRows(network string) nbdb.Rows {
	guard := l.networks.PolicyNetwork(network)
	if !l.members.HasMembers(guard.NodeAddresses().Name) {
		return nbdb.Rows{}
	}
	learner := learnerPort(network)
	if !l.HasLearningRouter(network) {
		learner.Name = ""
	}
	return guard.NodeGuard(l.networks.Topology(network).Switch, learner)
}
