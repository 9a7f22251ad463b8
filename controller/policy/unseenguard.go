// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// UnseenGuests returns the address set of those OpenGuests whose node can't hear which address they want to adopt.
func (n Network) UnseenGuests() nbdb.AddressSet {
	return n.addressSet(familyMAC, ownerCluster, id{idName, "unseenPorts"})
}

// LearnerPort is the switch port of the router that learns addresses from ARP.
type LearnerPort struct {
	Name string
	// Priority is below those of the ACLs by which the learner ignores a port, and at least two above those of policies.
	Priority int
}

// UnseenGuestGuard returns UnseenGuests, and the ACLs that let their ARP from the ranges reach only the learner. No
// other host may see that ARP, because the address hasn't been checked yet. Without ranges, they do so for all ARP but
// probes, and the switch also needs SlotARP.
func (n Network) UnseenGuestGuard(switchName string, learner LearnerPort, ranges []netip.Prefix) nbdb.Rows {
	unseen := n.UnseenGuests()
	of := fmt.Sprintf("eth.src == {$%s}", unseen.Name)
	match := and(of, "arp")
	if len(ranges) > 0 {
		match = and(of, fmt.Sprintf("arp.spa == {%s}", strings.Join(podnet.Texts(ranges), ", ")))
	}
	name := unseen.ExternalIDs[idName]
	acls := []nbdb.ACL{
		n.guard(switchName, name, "unseenPortAllowARP", priorityAsking, match, actionAllow),
		n.ingressGuard(switchName, name, "unseenPortToLearner", learner.Priority, fmt.Sprintf("outport == %q && %s", learner.Name, match), actionAllow),
		n.ingressGuard(switchName, name, "unseenPortToOthers", learner.Priority-1, match, actionDrop),
	}
	if len(ranges) == 0 {
		acls = append(acls, n.ingressGuard(switchName, name, "unseenPortProbe", learner.Priority, and(of, matchProbe), actionAllow))
	}
	return nbdb.Rows{AddressSets: []nbdb.AddressSet{unseen}, ACLs: acls}
}

// SlotARP returns an ACL for each of so many GuestSlots, which exempts ARP from the slot's addresses from
// UnseenGuestGuard.
func (n Network) SlotARP(switchName string, learner LearnerPort, slots int) (acls []nbdb.ACL) {
	for i := range slots {
		guest, own, name, index := n.slotSets(i)
		match := fmt.Sprintf("eth.src == {$%s} && arp.spa == {$%s}", guest.Name, own.Name)
		ids := n.externalIDs(ownerCluster, name, index, id{idDirection, string(Ingress)})
		acls = append(acls, acl(switchName, Ingress, learner.Priority, match, actionAllow, ids))
	}
	return acls
}
