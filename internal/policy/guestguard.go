// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest's port opens and closes at each start, so that must change nothing but the members of address sets. All else
// is dear in OVN 25.03:
//
//   - ovn-northd makes all logical flows anew when any ACL changes, and when a port group gets its first port or loses
//     its last.
//   - When a port group changes, ovn-controller makes all flows of its ACLs anew, which includes two for each pinned
//     address. For an address set it makes only those of the difference.
//
// So the guard knows an open port by its MAC address, to which port security holds it. ovn-controller follows
// the difference only if each ACL that refers to the set makes one flow for each member, and matches a second field. That
// is why some rules are two ACLs. TestGuestGuardIsIncremental checks it.

const openGuestsName = "openPorts"

// OpenGuests returns the address set of the MAC addresses of guests whose ports are not pinned to an address. It
// should also have those of OpenGuestsPadding.
func (n Network) OpenGuests() nbdb.AddressSet {
	return n.addressSet(familyMAC, ownerCluster, id{idName, openGuestsName})
}

// OpenGuestsPadding returns two group addresses, from which OVN accepts no frame. ovn-controller follows only the
// difference of a set if that has at least two members, before and after the change.
func OpenGuestsPadding() []string { return []string{"01:00:00:00:00:00", "ff:ff:ff:ff:ff:ff"} }

// ChoosingGuests returns the address set of those OpenGuests that may send from any address that is not somebody else's.
func (n Network) ChoosingGuests() nbdb.AddressSet {
	return n.addressSet(familyMAC, ownerCluster, id{idName, "choosingPorts"})
}

// PinnedAddresses returns the address set of the addresses that open ports must not send from.
func (n Network) PinnedAddresses() nbdb.AddressSet {
	return n.addressSet(familyIPv4, ownerCluster, id{idName, "pinnedAddresses"})
}

// DHCPSources returns the address set of the free addresses from which the DHCP clients of OpenGuests send.
func (n Network) DHCPSources() nbdb.AddressSet {
	return n.addressSet(familyIPv4, ownerCluster, id{idName, "dhcpSources"})
}

// LeasingGuestGuard returns the ACLs for OpenGuests, and their address sets, if none of these guests chooses its address
// or forwards for others. An open port may ask by ARP whether an address is free (RFC 5227), send what GuestSlots allow,
// and send to DHCP servers from DHCPSources. PodGuard allows its requests from 0.0.0.0. The rows list only what is
// allowed, so they don't depend on the addresses of other ports.
func (n Network) LeasingGuestGuard(switchName, localnetPort string) nbdb.Rows {
	rows, sources := n.openGuestRows(switchName, localnetPort), n.DHCPSources()
	match := and(inSet("ip4.src", sources), matchDHCPClient)
	rows.AddressSets = append(rows.AddressSets, sources)
	rows.ACLs = append(rows.ACLs, n.openGuestACL(switchName, "openPortAllow", priorityOwn, match, actionAllow))
	return rows
}

// GuestGuard is like LeasingGuestGuard, but for guests whose addresses can't be listed, such as ChoosingGuests. An open
// port may send to DHCP servers from any address. But it must never send from PinnedAddresses: those of the network's
// gateways and DHCP servers, and those that other ports are pinned to.
func (n Network) GuestGuard(switchName, localnetPort string) nbdb.Rows {
	rows, pinned := n.openGuestRows(switchName, localnetPort), n.PinnedAddresses()
	of := inSet("eth.src", n.OpenGuests())
	rows.AddressSets = append(rows.AddressSets, pinned)
	rows.ACLs = append(rows.ACLs,
		n.openGuestACL(switchName, "openPortGuard", priorityTaken, and(of, inSet("ip4.src", pinned)), actionDrop),
		n.openGuestACL(switchName, "openPortGuardARP", priorityTaken, and(of, inSet("arp.spa", pinned)), actionDrop),
		n.openGuestACL(switchName, "openPortAllow", priorityOwn, and(of, "ip4", matchDHCPClient), actionAllow),
		n.openGuestACL(switchName, "openPortChooses", priorityOwn, inSet("eth.src", n.ChoosingGuests()), actionAllow),
	)
	return rows
}

// openGuestRows returns the rows that LeasingGuestGuard and GuestGuard have in common. What comes from the physical
// network is not from an open port, whatever its MAC address.
func (n Network) openGuestRows(switchName, localnetPort string) nbdb.Rows {
	of := inSet("eth.src", n.OpenGuests())
	ipv6 := actionDrop
	if n.IPv6 {
		ipv6 = actionAllow // port security limits it to the port's own addresses
	}
	acls := []nbdb.ACL{
		n.openGuestACL(switchName, "openPortPhysical", priorityPhysical, and(fmt.Sprintf("inport == %q", localnetPort), of), actionAllow),
		n.openGuestACL(switchName, "openPortAllowARP", priorityOwn, and(of, matchProbe), actionAllow),
		n.openGuestACL(switchName, "openPortDeny", priorityOpen, and(of, "!eth.mcast"), actionDrop),
		n.openGuestACL(switchName, "openPortDenyMulticast", priorityOpen, and(of, "eth.mcast"), actionDrop),
		n.openGuestACL(switchName, "openPortIPv6", priorityTaken, and(of, "ip6"), ipv6),
	}
	return nbdb.Rows{AddressSets: []nbdb.AddressSet{n.OpenGuests(), n.ChoosingGuests()}, ACLs: acls}
}

func (n Network) openGuestACL(switchName, kind string, priority int, match, action string) nbdb.ACL {
	return n.guard(switchName, openGuestsName, kind, priority, match, action)
}

// inSet returns a match for packets that have a member of an address set in a field.
func inSet(field string, set nbdb.AddressSet) string {
	return fmt.Sprintf("%s == {$%s}", field, set.Name)
}

// StaticRangeGuard returns the ACL that keeps ChoosingGuests from sending from a network's static IPv4 ranges.
func (n Network) StaticRangeGuard(switchName string, ranges []netip.Prefix) nbdb.ACL {
	match := and(fmt.Sprintf("eth.src == {$%s}", n.ChoosingGuests().Name), sentFrom(ranges))
	return n.guard(switchName, "staticRanges", "staticRangeGuard", priorityTaken, match, actionDrop)
}

// SharingGuest returns the ACL that lets a guest send from its virtual IPv4 addresses while its port is open, although
// they are PinnedAddresses.
func (n Network) SharingGuest(switchName, port string, virtual []netip.Addr) nbdb.ACL {
	sources := sentFrom(compactTexts(virtual))
	return n.guard(switchName, port, "virtualIPAllow", priorityAsking, and(fmt.Sprintf("inport == %q", port), sources), actionAllow)
}

// compactTexts returns the texts of a few addresses, or those of the prefixes that many addresses form.
func compactTexts(addrs []netip.Addr) []string {
	if len(addrs) <= podnet.MaxVirtualIPs {
		return podnet.Texts(addrs)
	}
	return podnet.Texts(addrspan.PrefixesOf(addrs))
}

// sentFrom returns a match for ARP and IPv4 from any of some addresses or prefixes.
func sentFrom[T netip.Addr | netip.Prefix | string](sources []T) string {
	var texts []string
	for _, source := range sources {
		texts = append(texts, fmt.Sprint(source))
	}
	return fmt.Sprintf("(arp.spa == {%s} || ip4.src == {%[1]s})", strings.Join(texts, ", "))
}

// Slot lets one of OpenGuests send from its own IPv4 addresses. The zero Slot is free.
type Slot struct {
	MAC       string
	Addresses []string
}

// GuestSlots returns an ACL and two address sets for each slot. The sets have their members.
func (n Network) GuestSlots(switchName string, slots []Slot) nbdb.Rows {
	var rows nbdb.Rows
	for i, slot := range slots {
		guest, own, name, index := n.slotSets(i)
		guest.Addresses, own.Addresses = nbdb.NewMembers(), nbdb.NewMembers(slot.Addresses...)
		if slot.MAC != "" {
			guest.Addresses.Add(slot.MAC)
		}
		match := fmt.Sprintf("eth.src == {$%s} && (arp.spa == {$%[2]s} || ip4.src == {$%[2]s})", guest.Name, own.Name)
		rows.AddressSets = append(rows.AddressSets, guest, own)
		rows.ACLs = append(rows.ACLs, acl(switchName, Egress, priorityOwn, match, actionAllow, n.externalIDs(ownerCluster, name, index)))
	}
	return rows
}

// slotSets returns the address sets of the i-th slot, without members, and the IDs of its rows.
func (n Network) slotSets(i int) (guest, own nbdb.AddressSet, name, index id) {
	name, index = id{idName, "openPortSlot"}, id{idRule, strconv.Itoa(i)}
	return n.addressSet(familyMAC, ownerCluster, name, index), n.addressSet(familyIPv4, ownerCluster, name, index), name, index
}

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

// SiblingARPGuard returns the ACL that leaves the answer to ARP to the port that owns an address. ofSiblings are the IPv4
// addresses of the pod's other ports. Linux answers on all of them, and a neighbor would pick any. But OVN tracks
// connections for each port, and drops a reply that arrives at another port than the request has left.
func (n Network) SiblingARPGuard(switchName, port string, ofSiblings []netip.Addr) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.op == 2 && arp.spa == {%s}", port, strings.Join(compactTexts(ofSiblings), ", "))
	return n.guard(switchName, port, "siblingARPGuard", priorityServing, match, actionDrop)
}

// GuestWithSiblings returns the ACL that lets a guest send from the IPv4 addresses of its other ports while this one is
// open, although they may be PinnedAddresses. Policies apply in a later stage.
func (n Network) GuestWithSiblings(switchName, port string, ofSiblings []netip.Addr) nbdb.ACL {
	match := and(fmt.Sprintf("inport == %q", port), sentFrom(compactTexts(ofSiblings)))
	return n.guard(switchName, port, "siblingAllow", priorityAsking, match, actionAllow)
}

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
