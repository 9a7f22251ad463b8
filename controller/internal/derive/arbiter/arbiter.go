// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// On each segment, an address belongs to one port at a time. A port that already has the address keeps it. Otherwise it
// goes to the older pod or, if the pods are equally old, to the first by namespace and name.
//
// A zone sees only its own rows, and presumes that a port of another zone has what its entry lists. So two zones may at first
// each choose their own port, or each the other's. In a conflict, each controller therefore writes into its pod's entry what
// the port has (nbrows.PortRecord) and what it was denied (entryproblem.Report). From then on all zones have the same facts.

// Arbiter decides which port may use a MAC address, a DHCP client identifier or an IP address on a segment.
type Arbiter struct {
	derivations *derivation.Graph
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	networks    *netdef.Networks
	ranges      *grants.Ranges
	adopted     *grants.AdoptionRecords
}

// New returns an Arbiter that reads the given parts.
func New(in input.Facts, nets *netdef.Networks, ranges *grants.Ranges, records *grants.AdoptionRecords) *Arbiter {
	return &Arbiter{
		derivations: in.Derivations,
		objects:     in.Objects,
		rows:        in.Rows,
		ports:       in.Ports,
		networks:    nets,
		ranges:      ranges,
		adopted:     records,
	}
}

// MACHolder returns the port that prevents port k from using a MAC address on a network. It first checks the ports whose
// rows have the address. If many ports want the same address, each loser therefore depends only on the holder, and not
// on all the other losers.
func (arb *Arbiter) MACHolder(k rowgroup.Key, mac, network string) (rowgroup.Key, bool) {
	if arb.ports.ByMAC.HasOnly(mac, k) {
		return rowgroup.Key{}, false
	}
	claims := func(k rowgroup.Key) addressClaim { return arb.claimOfMAC(k, mac) }
	if holder, ok := arb.strongerClaimant(k, network, arb.rows.ByMAC.Get(mac), claims); ok {
		return holder, true
	}
	return arb.strongerClaimant(k, network, arb.ports.ByMAC.Get(mac), claims)
}

// addressClaim describes how strong a port's claim to a MAC address, DHCP client identifier or IP address is.
type addressClaim struct {
	// wants means that the pod is active and its annotation has the address.
	wants bool
	// has means that the port has the address already.
	has bool
	// presumed means that no row is known to have the address: the port still awaits its guest, or is in another zone
	// and has no port record.
	presumed bool
	// weak means that the port's right to the address is not yet confirmed, for example by a lease, is no longer
	// confirmed, or has ended. Such a claim loses against any claim that is not weak.
	weak bool
	// hadLease means that the pod has had a lease with this MAC address or client identifier.
	hadLease bool
}

// strongerClaimant returns the one of ports that has a stronger claim to an address than port k, which wants the
// address. If there are several, it returns the strongest.
func (arb *Arbiter) strongerClaimant(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], claimOf func(rowgroup.Key) addressClaim) (rowgroup.Key, bool) {
	return arb.strongestConflictingPort(k, network, ports, claimOf, func(other rowgroup.Key) bool {
		theirs, ours := claimOf(other), claimOf(k)
		if !arb.networks.IsOnSegmentOf(k, network) {
			ours.has = false // The port is about to follow its NAD here, and has the address only on its old segment.
		}
		if arb.networks.NetworkOfPort(other) != network && theirs.weak == ours.weak && !arb.StartedInConflict(k) && !arb.StartedInConflict(other) {
			// Up to v0.4.0 each network had owners of its own, so both ports may be running with the address. Then both keep it.
			if arb.isRunningWith(k, ours) {
				return false
			}
			if arb.isRunningWith(other, theirs) {
				return true
			}
		}
		return arb.hasPrecedence(other, theirs, k, ours)
	})
}

// isRunningWith reports whether a port has an address that it still wants, and its ADD has succeeded. For a
// migration's target, the ADD of the source pod counts too.
func (arb *Arbiter) isRunningWith(k rowgroup.Key, claim addressClaim) bool {
	p, e, ok := arb.objects.EntryOf(k)
	if !ok || !claim.wants || !claim.has {
		return false
	}
	return arb.networks.AnyPodOfNIC(p, e, (*input.Pod).WasAttached)
}

// StartedInConflict reports whether the ADD of a port's NIC ran while another port wanted one of its addresses, and a
// conflict still stands. Two zones may then each have admitted their port, and only one of these can stay.
func (arb *Arbiter) StartedInConflict(k rowgroup.Key) bool {
	p, e, ok := arb.objects.EntryOf(k)
	return ok && arb.networks.AnyPodOfNIC(p, e, func(p *input.Pod, e input.Entry) bool {
		return e.Record != nil && e.Record.PodUID == p.UID && e.Record.StartedInConflict
	})
}

// SharedMACProblems returns a problem if a port is running with the same MAC address as one of another network on its segment.
func (arb *Arbiter) SharedMACProblems(k rowgroup.Key, mac, network string) []problem.Problem {
	if arb.ports.ByMAC.HasOnly(mac, k) {
		return nil
	}
	other, found := arb.firstConflictingPort(k, network, arb.ports.ByMAC.Get(mac), func(other rowgroup.Key) bool {
		return arb.networks.NetworkOfPort(other) != network && arb.isRunningWith(other, arb.claimOfMAC(other, mac))
	})
	if !found {
		return nil
	}
	return []problem.Problem{problem.New(object.Pod(k.PodName()), podevent.AddressContested, fmt.Sprintf(
		"pod %s (attachment %s) also has MAC address %s on the VLAN of network %q: both keep it until one of them restarts, but may get each other's traffic",
		other.PodName(), other.NADKey(), mac, network))}
}

// conflictingPorts returns those of ports that are on the network's segment and for which conflicts returns true. It skips k
// and the other ports of k's VM.
func (arb *Arbiter) conflictingPorts(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], conflicts func(other rowgroup.Key) bool) []rowgroup.Key {
	var found []rowgroup.Key
	for other := range ports {
		if other != k && arb.networks.IsOnSegmentOf(other, network) && !arb.objects.SameVM(other, k) && conflicts(other) {
			found = append(found, other)
		}
	}
	return found
}

// firstConflictingPort returns the first of conflictingPorts by Key.Compare.
func (arb *Arbiter) firstConflictingPort(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], conflicts func(other rowgroup.Key) bool) (rowgroup.Key, bool) {
	found := arb.conflictingPorts(k, network, ports, conflicts)
	if len(found) == 0 {
		return rowgroup.Key{}, false
	}
	return slices.MinFunc(found, rowgroup.Key.Compare), true
}

// strongestConflictingPort returns the one of conflictingPorts that has the strongest claim. A rejection must name that port, and
// not another loser, because the rejected port's node decides by the named pod whether to wait or to decline.
func (arb *Arbiter) strongestConflictingPort(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], claimOf func(rowgroup.Key) addressClaim,
	conflicts func(other rowgroup.Key) bool) (rowgroup.Key, bool) {
	found := arb.conflictingPorts(k, network, ports, conflicts)
	if len(found) == 0 {
		return rowgroup.Key{}, false
	}
	slices.SortFunc(found, rowgroup.Key.Compare)
	strongest := found[0]
	for _, other := range found[1:] {
		best, theirs := claimOf(strongest), claimOf(other)
		isStronger := best.wants && arb.hasPrecedence(other, theirs, strongest, best) ||
			theirs.wants && !arb.hasPrecedence(strongest, best, other, theirs)
		if isStronger && !arb.objects.SameVM(other, strongest) {
			strongest = other
		}
	}
	return strongest, true
}

// hasPrecedence reports whether port a has a stronger claim to an address than port b, which wants the address.
func (arb *Arbiter) hasPrecedence(a rowgroup.Key, ofA addressClaim, b rowgroup.Key, ofB addressClaim) bool {
	switch {
	case ofA.weak != ofB.weak && (ofA.has || ofA.wants):
		return ofB.weak
	case ofA.has != ofB.has:
		return ofA.has
	case !ofA.wants:
		return false
	case arb.objects.UsedWithoutDatabase():
		return true // without the database rows, an Observer can't tell which port has the address
	case ofA.has && ofA.presumed != ofB.presumed:
		return ofB.presumed
	case ofA.has && (arb.hasRowWhileOtherHasBackup(a, b) || arb.hasRowWhileOtherHasBackup(b, a)):
		return arb.hasRowWhileOtherHasBackup(a, b)
	case !ofA.has && ofA.hadLease != ofB.hadLease:
		return ofA.hadLease // a port that had a lease was there first, but its row has been lost
	}
	pa, pb := arb.objects.Pods.Get(a.PodName()), arb.objects.Pods.Get(b.PodName())
	return cmp.Or(pa.Created.Compare(pb.Created), a.Compare(b)) < 0
}

// hasRowWhileOtherHasBackup reports whether port a has a row in the database, while port b has only the backup copy of
// its row in its pod's annotation (see nbrows.PortRecord).
func (arb *Arbiter) hasRowWhileOtherHasBackup(a, b rowgroup.Key) bool {
	return arb.rows.Get(a).Present && !arb.rows.Get(b).Present && arb.objects.PortRecordOf(b) != nil
}

// claimOfMAC returns a port's claim to a MAC address.
func (arb *Arbiter) claimOfMAC(k rowgroup.Key, mac string) addressClaim {
	p, e, ok := arb.objects.EntryOf(k)
	if e.ListsStation(mac) {
		return arb.claimOfStation(p, e, mac)
	}
	if !ok || e.MAC != mac {
		return addressClaim{has: arb.networks.LastKnownPort(k).HasMAC(mac), weak: arb.objects.IsTerminatingOnDeadNode(k)}
	}
	return arb.claimOfPort(p, e, func(row nbrows.Summary) bool { return row.HasMAC(mac) })
}

// claimOfPort returns an attachment's claim to its MAC address or client identifier, without which it gets no port. inRow
// says whether a row has that. The ports in all pods of a VM count, so a migration's target inherits the claim of its source.
func (arb *Arbiter) claimOfPort(p *input.Pod, e input.Entry, inRow func(nbrows.Summary) bool) addressClaim {
	isKnown := arb.networks.AnyPodOfNIC(p, e, func(p *input.Pod, e input.Entry) bool {
		return inRow(arb.networks.LastKnownPort(e.Key)) || arb.objects.LocationOf(p) != input.InOurZone && inRow(arb.objects.RecordedRow(p, e))
	})
	isPresumed := !isKnown && arb.networks.AnyPodOfNIC(p, e, arb.seemsToHavePort)
	return addressClaim{wants: true, has: isKnown || isPresumed, presumed: isPresumed, weak: arb.objects.IsTerminatingOnDeadNode(e.Key), hadLease: e.HadLease()}
}

// seemsToHavePort reports whether an attachment in another zone has had a port, as an address or a guest's DHCP state in
// its entry proves, and its controller doesn't say that it has none now.
func (arb *Arbiter) seemsToHavePort(p *input.Pod, e input.Entry) bool {
	wasAttached := len(e.Addrs) > 0 || p.VM != "" && e.State != "" || arb.objects.UsedWithoutDatabase() && e.HadLease()
	return wasAttached && arb.objects.LocationOf(p) != input.InOurZone && !arb.isReportedWithoutPort(e)
}

// isReportedWithoutPort reports whether an attachment's controller says that it gives the attachment no port.
func (arb *Arbiter) isReportedWithoutPort(e input.Entry) bool {
	return e.Report.Plugin == arb.objects.Plugin && slices.ContainsFunc(e.Report.Problems, func(p entryproblem.Problem) bool {
		return p.Reason == podevent.MACAddressInUse || p.Reason == podevent.DHCPClientIDInUse && !e.IsVM
	})
}

// HasSuccessor reports whether the unwanted port k of a pod has to make way at once for another with its MAC address.
// A restarted VM waits for that. A pod in another zone doesn't wait, so each frame through port k would draw its traffic away.
func (arb *Arbiter) HasSuccessor(k rowgroup.Key, podUID string) bool {
	h := arb.rows.Get(k)
	for other := range arb.ports.ByMAC.Get(h.MAC) {
		p, e, ok := arb.objects.EntryOf(other)
		if !ok || e.MAC != h.MAC || !arb.networks.IsOnSegmentOf(other, h.Network) {
			continue
		}
		if other != k && p.VM != "" || p.UID != podUID && arb.objects.LocationOf(p) == input.InOtherZone {
			return true
		}
	}
	return false
}

// HasAddressConflict reports whether another port wants an attachment's MAC address, client identifier or IP address, or
// another network or a void item reserves the IP address.
func (arb *Arbiter) HasAddressConflict(k rowgroup.Key, e input.Entry, network string) bool {
	if mac := e.MAC; !arb.ports.ByMAC.HasOnly(mac, k) {
		_, found := arb.firstConflictingPort(k, network, arb.ports.ByMAC.Get(mac), func(other rowgroup.Key) bool { return arb.claimOfMAC(other, mac).wants })
		if found {
			return true
		}
	}
	if arb.isClientIDContested(e, network) {
		return true
	}
	for _, claimed := range e.ClientAddresses().Where(input.IsClaimed) {
		if sparesHolder, _ := arb.findRival(e, network, claimed); sparesHolder {
			return true
		}
		a := claimed.Addr()
		if arb.ports.ByIP.HasOnly(a.String(), k) {
			continue
		}
		_, found := arb.firstConflictingPort(k, network, arb.otherClaimants(e, a), func(other rowgroup.Key) bool { return arb.claimOfIP(other, a).wants })
		if found {
			return true
		}
	}
	return false
}
