// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// IsolatedPort returns the ACLs that drop everything between a port and all other ports of its switch, including the
// localnet port. OVN can still answer the port's DHCP client, because its replies pass before any ACL.
func (n Network) IsolatedPort(switchName, port string) []nbdb.ACL {
	drop := func(kind, field string) nbdb.ACL {
		ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, kind})
		return acl(switchName, Ingress, priorityPhysical, fmt.Sprintf("%s == %q", field, port), actionDrop, ids)
	}
	return []nbdb.ACL{drop("isolatedPortFrom", "inport"), drop("isolatedPortTo", "outport")}
}

// AnnouncementGuard returns an ACL that drops a port's gratuitous ARP requests for an address, even in audit mode. No match can
// tell the requests that ovn-controller sends from the workload's own.
func (n Network) AnnouncementGuard(switchName, port string, addr netip.Addr) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.op == 1 && arp.spa == %s && arp.tpa == %[2]s", port, addr)
	return n.guard(switchName, port, "announcementGuard", priorityPhysical+1, match, actionDrop)
}

// The conntrack entries of a guest stay on the node that it leaves. Conntrack on the next node picks a TCP connection up in
// the middle, but takes the end that sends first for the client. If that is the server, no rule allows the segment. So the
// port of a migration's target also accepts what could be a reply on an allowed connection, but never a SYN. A guest and
// its peer can forge such segments, so this ends PickUpTime after the guest's arrival. The connections that have been picked up
// by then go on.
//
// Such a segment makes a conntrack entry, and OVN lets all replies on an entry pass. These go in the direction in which the
// policies allow a new connection anyway.
//
// Linux picks up no connection by a segment with FIN or RST. It calls these invalid, and OVN drops them before any ACL.
// A stateless ACL would let them pass, but then conntrack would see none of the port's connections end.

// PickUpTime is how long after a guest's arrival a reply can pick up a connection. RFC 5382, 5 has a NAT keep an idle connection
// for as long, so that the first of TCP's default keep-alives comes in time.
const PickUpTime = 2*time.Hour + 4*time.Minute

// MigrationPhase says which replies the port of a migration's target accepts. Each phase has its own port groups, and the
// value is their idType.
type MigrationPhase string

const (
	// PickingUp lasts until PickUpTime after the guest's arrival. A reply needs no conntrack entry.
	PickingUp MigrationPhase = "migrated"
	// PickedUp lasts for the rest of the port's life. A reply passes only on a connection that has been picked up.
	PickedUp MigrationPhase = "pickedUp"
)

// MigrationPhases returns both phases.
func MigrationPhases() []MigrationPhase { return []MigrationPhase{PickingUp, PickedUp} }

// labelResumed marks the conntrack entries of connections that were picked up by a reply. The client's segments on other
// entries can look like replies too, and must stop passing when their rule is removed.
const labelResumed = 1

// matchTCP has to accompany each test of tcp.flags. With OVN's option acl_ct_translation, that field implies only the protocol
// of the conntrack entry. Open vSwitch then leaves the flags out of the flow without an error, and a SYN would match.
const matchTCP = "ip.proto == 6"

// matchResumed matches the segments without SYN on a connection that has been picked up. In the phase PickingUp, it also
// matches a segment with ACK and without SYN that has no conntrack entry.
func (phase MigrationPhase) matchResumed() string {
	later := fmt.Sprintf("ct_label.label == %d && tcp.flags == 0/0x2", labelResumed)
	if phase == PickedUp {
		return and(matchTCP, later)
	}
	return and(matchTCP, "((ct.new && tcp.flags == 0x10/0x12) || ("+later+"))")
}

// matchStrayReset matches a RST that has no conntrack entry. A host answers a stray segment with one. Unlike Linux, the
// userspace datapath would make an entry for it, whose replies go in the forbidden direction and pass before any ACL.
const matchStrayReset = matchTCP + " && ct.new && tcp.flags == 0x4/0x4"

// resumingACL returns an ACL that lets the matching connections of a port group go on after a migration.
func (phase MigrationPhase) resumingACL(group string, d Direction, match string, externalIDs map[string]string) nbdb.ACL {
	out := policyACL(group, d, priorityAllow, and(match, phase.matchResumed(), d.of(group)), actionAllowRelated, externalIDs)
	out.Label = labelResumed
	return out
}

// MigratedGroup returns the port group of those ports of a policy that belong to the target of a migration, and are in a phase.
func (p *Policy) MigratedGroup(n Network, phase MigrationPhase) nbdb.PortGroup {
	return n.portGroup(ownerPolicy, p.id(), id{idType, string(phase)})
}

// MigratedRows returns the MigratedGroup and its ACLs, which allow the replies on the TCP connections that the policy
// allows. c is the result of Compile.
func (p *Policy) MigratedRows(n Network, phase MigrationPhase, c Compiled, numbersOf Numbers) nbdb.Rows {
	group := p.MigratedGroup(n, phase)
	fitting, _ := c.fitNamedRules(numbersOf) // Resolve returns the same error
	allowances := fitting.allowances(numbersOf)
	for _, r := range p.rulesOn(n, group.Name) {
		allowances = append(allowances, r.allowances(r.ends(references(r.sets(n))))...)
	}
	rows := nbdb.Rows{PortGroups: []nbdb.PortGroup{group}}
	for _, a := range allowances {
		if a.l4.protocol != "tcp" && a.l4.protocol != anyProtocol {
			continue
		}
		back := a.direction.Opposite()
		match := and(a.peerMatch(back), a.l4.match(source))
		if a.group != group.Name { // a named port may apply to only some of the ports
			match = and(match, back.of(a.group))
		}
		ids := n.externalIDs(ownerPolicy, append(slices.Clip(a.identity), id{idType, string(phase)})...)
		rows.ACLs = append(rows.ACLs, phase.resumingACL(group.Name, back, match, ids))
	}
	return rows
}

// MigratedDenyGroup returns a port group for those ports of a DenyGroup that belong to the target of a migration, and are
// in a phase. oneWay selects the group of the ports that are not isolated in the opposite direction.
func (n Network) MigratedDenyGroup(namespace string, d Direction, phase MigrationPhase, oneWay bool) nbdb.PortGroup {
	kind := string(phase)
	if oneWay {
		kind += "OneWay"
	}
	return n.portGroup(ownerNamespace, id{idName, namespace}, id{idDirection, string(d)}, id{idType, kind})
}

// MigratedDeny returns a MigratedDenyGroup and its ACLs.
func (n Network) MigratedDeny(namespace string, d Direction, phase MigrationPhase, oneWay bool) nbdb.Rows {
	group := n.MigratedDenyGroup(namespace, d, phase, oneWay)
	ids := func(kind string) map[string]string {
		return n.externalIDs(ownerNamespace, id{idName, namespace}, id{idDirection, string(d)}, id{idType, group.ExternalIDs[idType] + kind})
	}
	back := d.Opposite()
	acls := []nbdb.ACL{policyACL(group.Name, back, priorityStrayReset, and(matchStrayReset, back.of(group.Name)), actionDrop, ids("ResetDeny"))}
	if oneWay {
		// All connections in the opposite direction are allowed, so any segment can be a reply.
		acls = append(acls, phase.resumingACL(group.Name, d, "", ids("ReplyAllow")))
	}
	return nbdb.Rows{PortGroups: []nbdb.PortGroup{group}, ACLs: acls}
}
