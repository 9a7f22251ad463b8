// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Once a switch has a policy, OVN lets the replies on a tracked connection, and the ICMP errors about it, pass before any
// ACL. An open port could send these from any address. So what it sends from other addresses than its own is kept out of
// conntrack, and the guards decide about it as they do without a policy.
//
// No ACL can exempt a packet from a stateless one, and a negated set would multiply the flows of its members. So an address
// set lists the prefixes that are not the port's own.

// ReplySlot names the IPv4 sources from which one of OpenGuests can have tracked connections. The zero ReplySlot is free.
type ReplySlot struct {
	MAC     string
	Sources []netip.Prefix
}

const replySlotName = "openPortUntracked"

// CountReplySlots returns how many slots of ReplyGuard are among some rows.
func CountReplySlots(rows nbdb.Rows) (count int) {
	for _, row := range rows.ACLs {
		if row.ExternalIDs[idName] == replySlotName {
			count++
		}
	}
	return count
}

// ReplyGuard returns an ACL and two address sets for each slot. The sets have their members.
func (n Network) ReplyGuard(switchName string, slots []ReplySlot) nbdb.Rows {
	var rows nbdb.Rows
	everything := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	for i, slot := range slots {
		ids := []id{{idName, replySlotName}, {idRule, strconv.Itoa(i)}}
		guest, foreign := n.addressSet(familyMAC, ownerCluster, ids...), n.addressSet(familyIPv4, ownerCluster, ids...)
		guest.Addresses, foreign.Addresses = nbdb.NewMembers(), nbdb.NewMembers()
		if slot.MAC != "" {
			guest.Addresses = nbdb.NewMembers(slot.MAC)
			foreign.Addresses = nbdb.NewMembers(podnet.Texts(cut(everything, slot.Sources))...)
		}
		match := fmt.Sprintf("eth.src == {$%s} && ip4.src == {$%s}", guest.Name, foreign.Name)
		rows.AddressSets = append(rows.AddressSets, guest, foreign)
		rows.ACLs = append(rows.ACLs, acl(switchName, Egress, priorityUntracked, match, actionAllowStateless, n.externalIDs(ownerCluster, ids...)))
	}
	return rows
}
