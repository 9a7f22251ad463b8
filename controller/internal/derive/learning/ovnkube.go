// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// No node daemon sees the DHCP messages of a guest of ovnkube-node, or can ask whether it still has an address. So its ARP
// broadcasts are all that shows its lease. A new address may be a new lease or an alias, and replaces the one in the entry.
// If the guest then returns to an earlier address, the later ones count as aliases.

// aliasWait is how long a guest must send no ARP from the address in its entry before an alias replaces that. It is
// shorter than MACBindingLifetime, so that a single claim is enough.
const aliasWait = 4 * time.Minute

// announcedFor covers the gratuitous ARP that OVN sends in a guest's name for half a minute after a migration. OVN 25.03
// goes on with the first address even if the port gets another.
const announcedFor = time.Minute

// guestHistory is what the controller remembers of a guest of ovnkube-node.
type guestHistory struct {
	// addrs are the addresses that the entry has had. Those behind the present one count as aliases. A new address goes
	// right behind the one that it replaces, so that the aliases of the old lease are also those of the new one.
	addrs []netip.Addr
	// announced is the address that the entry had at the guest's arrival from a migration.
	announced netip.Addr
	arrival   time.Time
}

// FollowsOVNKubeGuest reports whether an entry is that of a guest of ovnkube-node whose address is learned from ARP.
func (l *Learner) FollowsOVNKubeGuest(e input.Entry) bool {
	return e.IsOVNKubeGuest() && !l.disabled && l.LearnsAddressOf(e.Key)
}

// OVNKubeGuardRows returns the rows by which a network's learner hears such guests claim the addresses of other ports.
func (l *Learner) OVNKubeGuardRows(network string) nbdb.Rows {
	guard, names := l.networks.PolicyNetwork(network), l.networks.Topology(network)
	if !l.members.HasMembers(guard.OVNKubeGuests().Name) {
		return nbdb.Rows{}
	}
	return guard.OVNKubeGuestGuard(names.Switch, names.SitePort, learnerPort(network))
}

// OwnARPACLs returns the ACLs that exempt the addresses which such a guest may use from OVNKubeGuardRows.
func (l *Learner) OwnARPACLs(e input.Entry, network string, allowed []netip.Addr) []nbdb.ACL {
	ipv4 := slices.DeleteFunc(slices.Clone(allowed), netip.Addr.Is6)
	if len(ipv4) == 0 {
		return nil
	}
	on := l.networks.Topology(network).Switch
	return []nbdb.ACL{l.networks.PolicyNetwork(network).OwnARP(on, e.Key.PortName(), e.MAC, learnerPort(network), ipv4)}
}

// RecordUpdate keeps a port's history up to date with its entry.
func (l *Learner) RecordUpdate(now time.Time, u GuestUpdate) {
	k, from, to := u.before.Key, u.before.IPv4Prefix().Addr(), u.after.IPv4Prefix().Addr()
	if !u.after.IsOVNKubeGuest() || !from.IsValid() || !to.IsValid() {
		delete(l.history, k)
		return
	}
	if from == to && !u.arrived {
		return
	}
	h := l.history[k]
	if !slices.Contains(h.addrs, from) || len(h.addrs) > FloodLimit {
		h.addrs = []netip.Addr{from}
	}
	if !slices.Contains(h.addrs, to) {
		h.addrs = slices.Insert(h.addrs, slices.Index(h.addrs, from)+1, to)
	}
	if u.arrived {
		h.announced, h.arrival = to, now
	}
	l.history[k] = h
}

// isOutdated reports whether a guest of ovnkube-node has used the address in its entry since it made a claim, or the claim
// may be OVN's announcement. While the entry has no address, the ADD is running, so the claim is from an earlier run of the guest.
func (l *Learner) isOutdated(claim sbdb.MACBinding, e input.Entry, observed []sbdb.MACBinding) bool {
	h := l.history[e.Key]
	if len(e.Addrs) == 0 || claim.IP == h.announced && claim.Time.Sub(h.arrival) < announcedFor {
		return true
	}
	return slices.ContainsFunc(observed, func(b sbdb.MACBinding) bool { return e.HasAddr(b.IP) && b.Time.After(claim.Time) })
}

// mustWait reports whether a claim is for an alias, and is younger than aliasWait.
func (l *Learner) mustWait(now time.Time, e input.Entry, claim sbdb.MACBinding) bool {
	had := l.history[e.Key].addrs
	return slices.Index(had, claim.IP) > slices.Index(had, e.IPv4Prefix().Addr()) && now.Sub(claim.Time) < aliasWait
}

// waitsFor reports whether the guest of port holder has been refused the address of port k, or that of a port which in turn
// waits for k. Each of these guests has then left its address, and none could move first. The refusals are read from the
// entries, because the ports may be in other zones.
func (l *Learner) waitsFor(holder, k rowgroup.Key) bool {
	for seen := map[rowgroup.Key]bool{}; holder != k; {
		_, e, ok := l.objects.EntryOf(holder)
		i := slices.IndexFunc(e.Report.Problems, func(p entryproblem.Problem) bool {
			return p.Reason == podevent.AddressRefused && p.Fact.Holder != podevent.Holder{}
		})
		if !ok || i < 0 || seen[holder] {
			return false
		}
		seen[holder] = true
		next := e.Report.Problems[i].Fact.Holder
		holder = rowgroup.Port(next.Attachment, next.Namespace, next.Pod)
	}
	return true
}
