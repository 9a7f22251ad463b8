// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// NodeAddresses returns the address set of the nodes' IPv4 addresses that ChoosingGuests must not send from.
func (n Network) NodeAddresses() nbdb.AddressSet {
	return n.addressSet(familyIPv4, ownerCluster, id{idName, "nodeAddresses"})
}

// NodeGuard returns NodeAddresses, and the ACLs that keep ChoosingGuests from using them. Their ARP from such an address
// reaches only the learner, so that the controller can report it. learner.Name is empty if the network has no learner.
func (n Network) NodeGuard(switchName string, learner LearnerPort) nbdb.Rows {
	nodes := n.NodeAddresses()
	name := nodes.ExternalIDs[idName]
	from := func(field string) string {
		return fmt.Sprintf("eth.src == {$%s} && %s == {$%s}", n.ChoosingGuests().Name, field, nodes.Name)
	}
	acls := []nbdb.ACL{
		n.guard(switchName, name, "nodeGuard", priorityTaken, from("ip4.src"), actionDrop),
		n.ingressGuard(switchName, name, "nodeGuardARP", learner.Priority-1, from("arp.spa"), actionDrop),
	}
	if learner.Name != "" {
		match := fmt.Sprintf("outport == %q && arp", learner.Name)
		acls = append(acls, n.ingressGuard(switchName, name, "nodeGuardToLearner", learner.Priority, match, actionAllow))
	}
	return nbdb.Rows{AddressSets: []nbdb.AddressSet{nodes}, ACLs: acls}
}
