// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Neither a DHCP server nor a probe vouches for an address that a guest chooses. So such a guest can't have the address of
// a node that is even possibly on its VLAN. Its port is open while it chooses, so ACLs have to enforce that.

// vlanOfChoosingGuests returns the VLAN of a localnet network whose guests may choose their addresses, and false for any
// other network.
func (l *AddressLearner) vlanOfChoosingGuests(network string) (vlan, bool) {
	if !l.letsGuestsChoose(network) || l.networks.topology(network).Name != podnet.TopologyLocalnet {
		return vlan{}, false
	}
	return vlanOf(l.networks.served.Get(network)[0].conf), true
}

// checkNoNodeMayHave returns an error if a guest can't choose an address because of a node.
func (l *AddressLearner) checkNoNodeMayHave(network string, a netip.Addr) error {
	on, ok := l.vlanOfChoosingGuests(network)
	if !ok {
		return nil
	}
	return l.nodeAddrs.checkIP(on, a, nodeaddr.Possible)
}

// updateNodeAddressSet derives the members of a network's address set NodeAddresses.
func (l *AddressLearner) updateNodeAddressSet(k rowgroup.Key) {
	network := k.Network()
	on, ok := l.vlanOfChoosingGuests(network)
	if !ok {
		l.members.replaceForPort(k, nil)
		l.derivations.End(k) // updateNADStatus begins it again
		return
	}
	group, set := rowgroup.Network(network), l.networks.policyNetwork(network).NodeAddresses().Name
	var members []membership
	for _, a := range l.nodeAddrs.possibleIPv4On(on) {
		members = append(members, membership{group, set, a.String()})
	}
	l.members.replaceForPort(k, members)
}

// nodeGuardRows returns the rows that keep the guests of a network from choosing the address of a node.
func (l *AddressLearner) nodeGuardRows(network string) nbdb.Rows {
	guard := l.networks.policyNetwork(network)
	if !l.members.hasMembers(guard.NodeAddresses().Name) {
		return nbdb.Rows{}
	}
	learner := learnerPort(network)
	if !l.hasLearningRouter(network) {
		learner.Name = ""
	}
	return guard.NodeGuard(l.networks.topology(network).Switch, learner)
}
