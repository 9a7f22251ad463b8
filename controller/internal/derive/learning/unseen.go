// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// A guest on a virtual function is unseen: its frames may bypass the node, which then can't hear which address the guest
// wants to adopt. While such a guest has no adopted IPv4 address, its ARP from any address but its lease reaches the
// learner and nothing else. The controller copies the learned addresses into the entry. The node probes and claims them,
// or reports that they are outside the ranges. Where guests may choose their addresses, this applies only to the open
// ranges, since any other address is accepted or rejected as a chosen one.

// learnedFor is how long a learned address stays in the entry. The guest's next ARP after that brings it back.
const learnedFor = 10 * time.Second

// learnedAddr is an address from which an unseen guest has sent ARP.
type learnedAddr struct {
	addr  netip.Addr
	until time.Time
}

// unseenPortsKey returns the name of a member list that no database row uses. It lists this zone's ports on a network
// whose guests are unseen and may adopt addresses. The list doesn't change when one of them adopts an address, so
// neither do the ACLs.
func unseenPortsKey(network string) string { return "unseen guests on " + network }

// isUnseen reports whether an entry's guest may adopt an IPv4 address that only the learner can hear.
func (l *Learner) isUnseen(p *input.Pod, e input.Entry, network string) bool {
	if l.disabled || !e.Claims().Unseen || !e.GuestSetsIPv4() || e.Static != nil {
		return false
	}
	return slices.ContainsFunc(l.ranges.ForNamespace(network, p.Namespace).OpenTo(p.Namespace), func(r podnet.AdoptionRange) bool { return r.First.Is4() })
}

// UnseenMemberships returns the memberships of a guest's port in this zone, whose row is about to be next.
func (l *Learner) UnseenMemberships(k rowgroup.Key, network string, next nbrows.Summary) []nbrows.Membership {
	p, e, ok := l.objects.EntryOf(k)
	if !ok || !l.isUnseen(p, e, network) {
		return nil
	}
	group := rowgroup.Network(network)
	out := []nbrows.Membership{{Group: group, Row: unseenPortsKey(network), Element: k.PortName()}}
	if next.NeedsAntiSpoofingACLs() && !e.HasAdoptedIPv4() {
		out = append(out, nbrows.Membership{Group: group, Row: l.networks.PolicyNetwork(network).UnseenGuests().Name, Element: next.MAC})
	}
	return out
}

func (l *Learner) hasUnseenGuests(network string) bool {
	return l.members.HasMembers(unseenPortsKey(network)) && l.ranges.Outline(network).IsOpenForIPv4
}

// unseenRows returns the rows that lead the ARP of unseen guests to a network's learner.
func (l *Learner) unseenRows(network string) nbdb.Rows {
	if !l.hasUnseenGuests(network) {
		return nbdb.Rows{}
	}
	var only []netip.Prefix
	if l.LetsGuestsChoose(network) {
		only = l.ranges.OpenIPv4Prefixes(network)
	}
	return l.networks.PolicyNetwork(network).UnseenGuestGuard(l.networks.Topology(network).Switch, learnerPort(network), only)
}

// UnseenSlotACLs returns the ACLs by which unseen guests can send ARP from their leases, for a number of slots.
func (l *Learner) UnseenSlotACLs(network string, slots int) []nbdb.ACL {
	if !l.hasUnseenGuests(network) || l.LetsGuestsChoose(network) {
		return nil
	}
	return l.networks.PolicyNetwork(network).SlotARP(l.networks.Topology(network).Switch, learnerPort(network), slots)
}

func learnerPort(network string) policy.LearnerPort {
	return policy.LearnerPort{Name: podnet.LearnerSwitchPortName(network), Priority: priorityIgnoreIP - 1}
}

// isAdoptionAttempt reports whether a binding shows that an unseen guest uses an address that it would have to adopt.
func (l *Learner) isAdoptionAttempt(k rowgroup.Key, network string, b sbdb.MACBinding) bool {
	p, e, _ := l.objects.EntryOf(k)
	if !l.isUnseen(p, e, network) || e.UsesAddr(b.IP) || !b.IP.IsGlobalUnicast() {
		return false
	}
	return l.ranges.IsOpen(network, b.IP) || !l.LetsGuestsChoose(network)
}

// RecordLearned adds the addresses in Decision.Learned to what a port's entry should show. It keeps only a few at a
// time, so that a guest can't cause many writes.
func (l *Learner) RecordLearned(now time.Time, k rowgroup.Key, addrs []netip.Addr) {
	before := l.learned.Peek(k)
	all := slices.DeleteFunc(slices.Clone(before), func(old learnedAddr) bool { return !now.Before(old.until) })
	for _, a := range addrs {
		known := slices.ContainsFunc(all, func(old learnedAddr) bool { return old.addr == a })
		if !known && len(all) < podnet.MaxAdoptedPerFamily {
			all = append(all, learnedAddr{a, now.Add(learnedFor)})
		}
	}
	if !slices.Equal(all, before) {
		l.learned.Set(k, all, true)
	}
}

// RecentlyLearned returns the addresses that a port's unseen guest has used within learnedFor.
func (l *Learner) RecentlyLearned(k rowgroup.Key) (addrs []netip.Addr) {
	for _, learned := range l.learned.Get(k) {
		if !l.derivations.Passed(learned.until) {
			addrs = append(addrs, learned.addr)
		}
	}
	return addrs
}
