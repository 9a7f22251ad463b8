// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// holderOfIP returns the port that keeps a client from having an IP address. Between two ports that both claim it, the stronger
// claim wins. A request displaces no port, and loses against the request of an older pod.
func (arb *Arbiter) holderOfIP(e input.Entry, network string, a portaddr.Address) (rowgroup.Key, bool) {
	k, ip := e.Key, a.Addr()
	if a.Phase == portaddr.Requested {
		return arb.holderOfRequestedIP(e, network, ip)
	}
	if arb.ports.ByIP.HasOnly(ip.String(), k) {
		return rowgroup.Key{}, false
	}
	return arb.strongerClaimant(k, network, arb.otherClaimants(e, ip), func(k rowgroup.Key) addressClaim { return arb.claimOfIP(k, ip) })
}

// formerHolderInOtherZone returns a guest's port in another zone that can still send from an address which one of our ports is about
// to get. That ends when the other zone's controller has changed the row, when the pod has ended, or when its node counts as dead.
// A grant and the failover of a station don't wait, because they are made for the time in which a node has just failed.
func (arb *Arbiter) formerHolderInOtherZone(e input.Entry, network string, a portaddr.Address) (rowgroup.Key, bool) {
	ip := a.Addr()
	if !a.FollowsLease() || arb.ports.ByIP.HasOnly(ip.String(), e.Key) {
		return rowgroup.Key{}, false
	}
	p, nic, ok := arb.objects.EntryOf(e.Key)
	if !ok || arb.objects.LocationOf(p) != input.InOurZone || arb.hasIP(p, nic, ip) {
		return rowgroup.Key{}, false
	}
	return arb.firstConflictingPort(e.Key, network, arb.ports.ByIP.Get(ip.String()), func(other rowgroup.Key) bool {
		p, theirs, ok := arb.objects.EntryOf(other)
		mac, isListed := arb.objects.ListedLeases(theirs)[ip]
		return ok && isListed && mac != a.MAC && arb.objects.LocationOf(p) == input.InOtherZone && !arb.objects.OnDeadNode(p)
	})
}

// holderOfRequestedIP is holderOfIP for a static address that has yet to be granted.
func (arb *Arbiter) holderOfRequestedIP(e input.Entry, network string, ip netip.Addr) (rowgroup.Key, bool) {
	k := e.Key
	if arb.sharingPortHasVirtualIP(e, ip) {
		return rowgroup.Key{}, false // the pods that share it already have it, so any other claimant is rejected
	}
	if holder, ok := arb.otherUserOfIP(e, network, ip); ok {
		return holder, true
	}
	request := addressClaim{wants: true}
	claims := func(rowgroup.Key) addressClaim { return request }
	return arb.strongestConflictingPort(k, network, arb.ports.ByRequest.Get(ip.String()), claims, func(other rowgroup.Key) bool {
		competitor, theirs, _ := arb.objects.EntryOf(other)
		if e.SharesVirtualIP(theirs, ip) {
			return false
		}
		_, err := arb.ranges.GrantRequest(arb.networks.NetworkOfPort(other), other.Namespace(), theirs.Static)
		return err == nil && !arb.objects.OnDeadNode(competitor) && arb.hasPrecedence(other, request, k, request)
	})
}

// anyOtherPortWithIP returns a port on the segment, other than k, whose entry or row has an IP address.
func (arb *Arbiter) anyOtherPortWithIP(k rowgroup.Key, network string, ip netip.Addr) (rowgroup.Key, bool) {
	for _, other := range slices.SortedFunc(arb.ports.ByIP.Get(ip.String()), rowgroup.Key.Compare) {
		if other != k && arb.networks.IsOnSegmentOf(other, network) {
			return other, true
		}
	}
	return rowgroup.Key{}, false
}

// BelongsToOther reports whether a gateway, a DHCP server or another workload on a port's segment has an IP address. A
// leased address that another guest doesn't use doesn't count, because the server may have leased it to this port's.
func (arb *Arbiter) BelongsToOther(k rowgroup.Key, network string, ip netip.Addr) bool {
	_, taken := arb.firstConflictingPort(k, network, arb.ports.ByIP.Get(ip.String()), func(other rowgroup.Key) bool {
		_, e, ok := arb.objects.EntryOf(other)
		return !ok || !e.ClientWithAddr(ip).HasUnusedGuestLease() || slices.Contains(e.GrantedAddrs(), ip)
	})
	return taken || arb.isGatewayOrServer(k, network, ip)
}

// MayUseWhileOpen reports whether an open port may send from an address in its row. A row that is kept unchanged can have
// an address that has since gone to another port.
func (arb *Arbiter) MayUseWhileOpen(k rowgroup.Key, network string, ip netip.Addr) bool {
	claims := func(k rowgroup.Key) addressClaim { return arb.claimOfIP(k, ip) }
	_, lost := arb.strongerClaimant(k, network, arb.ports.ByIP.Get(ip.String()), claims)
	return !lost && !arb.isGatewayOrServer(k, network, ip)
}

// IsListedByOtherNIC reports whether an entry on the segment lists an IP address as its own, and doesn't have this MAC address.
// No client should then ask for it: a DHCP server that has lost its database would lease it, and the controller reject it.
func (arb *Arbiter) IsListedByOtherNIC(mac, network string, ip netip.Addr) bool {
	for port := range arb.ports.ByIP.Get(ip.String()) {
		_, e, ok := arb.objects.EntryOf(port)
		if ok && e.MAC != mac && slices.ContainsFunc(e.PortAddressesOf(ip), portaddr.Address.IsOwn) && arb.networks.IsOnSegmentOf(port, network) {
			return true
		}
	}
	return false
}

// otherUserOfIP returns another port on the segment that still wants an IP address, and doesn't share it with e. An
// attachment that doesn't have the address yet can't get it then, whatever its source.
func (arb *Arbiter) otherUserOfIP(e input.Entry, network string, ip netip.Addr) (rowgroup.Key, bool) {
	claims := func(k rowgroup.Key) addressClaim { return arb.claimOfIP(k, ip) }
	return arb.strongestConflictingPort(e.Key, network, arb.otherClaimants(e, ip), claims, func(other rowgroup.Key) bool { return arb.stillWantsIP(other, ip) })
}

// stillWantsIP reports whether a port wants an IP address, and has not abandoned it.
func (arb *Arbiter) stillWantsIP(k rowgroup.Key, ip netip.Addr) bool {
	p, e, ok := arb.objects.EntryOf(k)
	a, wanted := arb.wantedAddress(e, ip)
	return ok && wanted && !arb.isAbandoned(p, e.ClientWithMAC(a.MAC))
}

// otherClaimants returns the ports that have or want an IP address, except those that share it with e as a virtual IP.
func (arb *Arbiter) otherClaimants(e input.Entry, a netip.Addr) iter.Seq[rowgroup.Key] {
	return func(yield func(rowgroup.Key) bool) {
		if e.Static.RequestsVirtualIP(a) && arb.ports.IsOnlySharedIn(e.Key.Namespace(), a) {
			return
		}
		for other := range arb.ports.ByIP.Get(a.String()) {
			if _, theirs, ok := arb.objects.EntryOf(other); ok && arb.mayShare(e, theirs, a) {
				continue
			}
			if !yield(other) {
				return
			}
		}
	}
}

// claimOfIP returns a port's claim to an IP address.
func (arb *Arbiter) claimOfIP(k rowgroup.Key, ip netip.Addr) addressClaim {
	p, nic, ok := arb.objects.EntryOf(k)
	a, wanted := arb.wantedAddress(nic, ip)
	if !ok || !wanted {
		// The pod doesn't want the address, but its row may still have it.
		return addressClaim{has: arb.rows.Get(k).HasAddr(ip), weak: true}
	}
	e := nic.ClientWithMAC(a.MAC)
	running := arb.networks.EntryWithGuest(p, nic).ClientWithMAC(a.MAC)
	isUnused := e.HasUnusedGuestLease() && !arb.awaitsGuestBesideClone(e, ip)
	unconfirmed := a.FollowsLease() && (a.Phase == portaddr.Lost || isUnused || arb.hasOnlyAssumedLease(running))
	presumed := arb.isCopyOfSource(p, nic) || arb.objects.LocationOf(p) != input.InOurZone && !arb.objects.RecordedRow(p, nic).HasAddr(ip)
	return addressClaim{wants: true, has: arb.hasIP(p, nic, ip), presumed: presumed, weak: unconfirmed || arb.isAbandoned(p, e)}
}

// hasOnlyAssumedLease reports whether a guest keeps a refused address only because it may have renewed the lease unseen.
func (arb *Arbiter) hasOnlyAssumedLease(e input.Entry) bool {
	return e.Renewal.Assumed > 0 && arb.derivations.Passed(standing.KnownEnd(podnet.Entry{DHCP: e.DHCPStatus}))
}

// wantedAddress returns an IP address from a port's list, if the attachment or one of its stations may ask to use it.
func (arb *Arbiter) wantedAddress(e input.Entry, ip netip.Addr) (portaddr.Address, bool) {
	for _, a := range e.PortAddressesOf(ip) {
		if !input.IsClaimed(a) || arb.isSuperseded(e, a.MAC) {
			continue
		}
		network := arb.networks.NetworkOfPort(e.Key)
		_, isOthersLease := arb.ownerOfGuestsLease(e.ClientWithMAC(a.MAC), network)
		if !(a.FollowsLease() && isOthersLease) && arb.checkRivals(e, network, a) == nil {
			return a, true
		}
	}
	return portaddr.Address{}, false
}

// hasIP reports whether the port of an active pod already has an address that it wants. If a VM has the address in one
// of its pods, it counts as having it in all of them, so no other pod can take the address during a migration.
func (arb *Arbiter) hasIP(p *input.Pod, e input.Entry, a netip.Addr) bool {
	if arb.objects.UsedWithoutDatabase() {
		// An Observer has no rows to check, and even a granted but unused static address may have come first.
		return !arb.isRejectedByItsZone(p, e, a) || len(e.Report.Problems) == 0
	}
	has := func(p *input.Pod, e input.Entry) bool { return arb.portHasIP(p, e, a) }
	return arb.networks.AnyPodOfNIC(p, e, has) || arb.sharingPortHasVirtualIP(e, a)
}

// portHasIP reports whether an attachment's own port has an IP address. The rows of other zones are not visible, so a port
// there counts as having the addresses in its entry until its controller rejects them. A grant alone doesn't count,
// because two zones may have granted the address at the same moment.
func (arb *Arbiter) portHasIP(p *input.Pod, nic input.Entry, a netip.Addr) bool {
	e := nic.ClientWithAddr(a)
	switch {
	case !e.UsesAddr(a):
		return false
	case arb.networks.LastKnownPort(e.Key).HasAddr(a):
		return true
	case arb.objects.LocationOf(p) == input.InOurZone, arb.isCopyOfSource(p, nic), arb.isRejectedByItsZone(p, nic, a):
		return false
	}
	return e.HasAddr(a) || e.State != ""
}

// isCopyOfSource reports whether an entry only repeats the addresses of its migration's source.
func (arb *Arbiter) isCopyOfSource(p *input.Pod, nic input.Entry) bool {
	_, migrating := arb.networks.MigrationSource(p, nic)
	return migrating
}

// isRejectedByItsZone reports whether the controller of another zone says that its port doesn't have an IP address. A port
// record lists all addresses of an enabled port, whereas a report has only the first few rejections.
func (arb *Arbiter) isRejectedByItsZone(p *input.Pod, nic input.Entry, a netip.Addr) bool {
	if arb.objects.LocationOf(p) == input.InOurZone {
		return false
	}
	if row := arb.objects.RecordedRow(p, nic); row.Present && !row.Disabled {
		return !row.HasAddr(a)
	}
	if nic.Admission.HasConflict(nic.ClientWithAddr(a).MAC) { // The report on a migration's target leaves its stations out.
		return true
	}
	return arb.isReportedWithoutPort(nic) || nic.Report.Plugin == arb.objects.Plugin && slices.ContainsFunc(nic.Report.Problems, func(reported entryproblem.Problem) bool {
		isAboutStation := reported.Advisory && reported.Reason == podevent.AddressInUse
		if isAboutStation && nic.UsesAddr(a) {
			return false
		}
		return reported.Fact.Address == a
	})
}

// A pod on a dead node can't release its addresses, and its Pod object can remain forever. Other pods may therefore take
// its addresses once Kubernetes has begun to delete it. On a live node, the daemon releases the addresses and records
// that in the annotation.

// latestLeaseExpiry returns the latest time at which an attachment's lease can expire, given that its node has not
// renewed it since the node died. Not every renewal is written to the annotation, so the last one may have happened
// just before the node died.
func latestLeaseExpiry(p *input.Pod, e input.Entry, died time.Time) time.Time {
	if p.VM != "" || died.Before(e.Renews) {
		return e.Expires // for a guest, the node writes every renewal that it sees
	}
	leaseTime := time.Duration(e.LeaseTime) * time.Second
	if leaseTime == 0 && !p.Created.IsZero() {
		leaseTime = e.Expires.Sub(p.Created) // an upper bound for annotations that don't record the lease time
	}
	if end := died.Add(leaseTime); end.After(e.Expires) {
		return end
	}
	return e.Expires
}

// LeaseExpiredOnDeadNode reports whether a pod is on a dead node and its lease has expired. A node that only seems dead
// may keep renewing the lease. That is safe, because the DHCP server then gives the address to no other pod.
func (arb *Arbiter) LeaseExpiredOnDeadNode(p *input.Pod, e input.Entry) bool {
	if !arb.objects.OnDeadNode(p) || e.Expires.IsZero() {
		return false
	}
	return arb.derivations.Passed(latestLeaseExpiry(p, e, arb.objects.Nodes.Get(p.Node).DeadSince))
}

// isAbandoned reports whether a client's pod is on a dead node, and is being deleted or has an expired lease.
func (arb *Arbiter) isAbandoned(p *input.Pod, e input.Entry) bool {
	return arb.LeaseExpiredOnDeadNode(p, e) || arb.objects.IsTerminatingOnDeadNode(e.Key)
}
