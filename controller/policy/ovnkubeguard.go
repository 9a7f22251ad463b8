// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// OVNKubeGuests returns the address set of those ChoosingGuests that ovnkube-node has attached.
func (n Network) OVNKubeGuests() nbdb.AddressSet {
	return n.addressSet(familyMAC, ownerCluster, id{idName, "ovnkubePorts"})
}

// OVNKubeGuestGuard returns OVNKubeGuests, and the ACLs that let their ARP from PinnedAddresses reach only the learner.
// No node daemon watches these guests, so nothing else shows that one has been leased the address of another port.
// Each of their ports also needs OwnARP. What comes from the physical network has been checked on the sender's node.
func (n Network) OVNKubeGuestGuard(switchName, localnetPort string, learner LearnerPort) nbdb.Rows {
	guests := n.OVNKubeGuests()
	name, of := guests.ExternalIDs[idName], inSet("eth.src", guests)
	taken := and(of, inSet("arp.spa", n.PinnedAddresses()))
	return nbdb.Rows{AddressSets: []nbdb.AddressSet{guests}, ACLs: []nbdb.ACL{
		n.guard(switchName, name, "takenARPAllow", priorityAsking, taken, actionAllow),
		n.ingressGuard(switchName, name, "takenARPToLearner", learner.Priority, and(fmt.Sprintf("outport == %q", learner.Name), of, "arp"), actionAllow),
		n.ingressGuard(switchName, name, "takenARPPhysical", learner.Priority, and(fmt.Sprintf("inport == %q", localnetPort), of, "arp"), actionAllow),
		n.ingressGuard(switchName, name, "takenARPToOthers", learner.Priority-1, taken, actionDrop),
	}}
}

// OwnARP returns the ACL that exempts a guest's ARP from its own IPv4 addresses from OVNKubeGuestGuard.
func (n Network) OwnARP(switchName, port, mac string, learner LearnerPort, own []netip.Addr) nbdb.ACL {
	match := fmt.Sprintf("eth.src == %s && arp.spa == {%s}", mac, strings.Join(compactTexts(own), ", "))
	return n.ingressGuard(switchName, port, "ownARP", learner.Priority, match, actionAllow)
}
