// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"iter"
	"net"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// On each segment, an address belongs to one port at a time. A port that already has the address keeps it. Otherwise it
// goes to the older pod or, if the pods are equally old, to the first by namespace and name.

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

// clientIDHolder returns the port that prevents port k from using its DHCP client identifier on a network. Two ports
// can't share an identifier, because the DHCP server would give both the same lease.
func (arb *Arbiter) clientIDHolder(k rowgroup.Key, e input.Entry, network string) (rowgroup.Key, bool) {
	id := e.EffectiveClientID()
	if e.ClientID == "" && !arb.ports.ByClient.Has(id) {
		return rowgroup.Key{}, false
	}
	claims := func(k rowgroup.Key) addressClaim { return arb.claimOfClientID(k, id) }
	if holder, ok := arb.strongerClaimant(k, network, portsWithClientID(id, e.ClientID, arb.rows.ByClient, arb.rows.ByMAC), claims); ok {
		return holder, true
	}
	return arb.strongerClaimant(k, network, portsWithClientID(id, e.ClientID, arb.ports.ByClient, arb.ports.ByMAC), claims)
}

// clientIDProblems returns a problem if an attachment's DHCP client identifier belongs to a node, a router or another port.
func (arb *Arbiter) clientIDProblems(e input.Entry, network string) []problem.Problem {
	k := e.Key
	if mac, ok := macInClientID(e.ClientID); ok {
		if err := arb.networks.LayoutOfPort(k).CheckMAC(mac); err != nil {
			message := fmt.Sprintf("the DHCP client identifier names MAC address %s, which is in use on network %q: %v", mac, network, err)
			inUse := problem.New(object.Pod(k.PodName()), podevent.DHCPClientIDInUse, message)
			return []problem.Problem{inUse.With(podevent.Fact{Attachment: k.NADKey(), ClientID: e.EffectiveClientID()})}
		}
	}
	holder, ok := arb.clientIDHolder(k, e, network)
	if !ok {
		return nil
	}
	id, _ := hex.DecodeString(e.EffectiveClientID()) // the message shows only the part that can be decoded
	inUse := problem.New(object.Pod(k.PodName()), podevent.DHCPClientIDInUse, fmt.Sprintf(
		"DHCP client identifier %q is in use on network %q by pod %s (attachment %s): the server gives both the same lease", id, network, holder.PodName(), holder.NADKey()))
	return []problem.Problem{inUse.With(podevent.Fact{Attachment: k.NADKey(), ClientID: e.EffectiveClientID(), Holder: AsHolder(holder)})}
}

// IsClientIDOfOtherNIC reports whether a DHCP client identifier names another MAC address than an attachment's, or another workload
// on the segment uses it.
func (arb *Arbiter) IsClientIDOfOtherNIC(e input.Entry, network, id string) bool {
	if mac, ok := macInClientID(id); ok {
		return mac != e.MAC
	}
	_, found := arb.firstConflictingPort(e.Key, network, arb.ports.ByClient.Get(id), func(other rowgroup.Key) bool {
		_, theirs, _ := arb.objects.EntryOf(other)
		return theirs.MAC != e.MAC
	})
	return found
}

// portsWithClientID returns the ports that may use a DHCP client identifier. These are the ports that set it
// explicitly. named is the identifier that the caller's own port sets, if any. If that has the default form, 01
// followed by a MAC address, the ports with this MAC address are returned as well.
func portsWithClientID(clientID, named string, byClient, byMAC derivation.Index[rowgroup.Key]) iter.Seq[rowgroup.Key] {
	return func(yield func(rowgroup.Key) bool) {
		for k := range byClient.Get(clientID) {
			if !yield(k) {
				return
			}
		}
		if mac, ok := macInClientID(named); ok {
			byMAC.Get(mac)(yield)
		}
	}
}

// macInClientID returns the MAC address in a DHCP client identifier of the default form.
func macInClientID(clientID string) (mac string, ok bool) {
	id, err := hex.DecodeString(clientID)
	if err != nil || len(id) != 7 || id[0] != 1 {
		return "", false
	}
	return net.HardwareAddr(id[1:]).String(), true
}

// addressClaim describes how strong a port's claim to a MAC address, DHCP client identifier or IP address is.
type addressClaim struct {
	// wants means that the pod is active and its annotation has the address.
	wants bool
	// has means that the port has the address already.
	has bool
	// presumed means that no row is known to have the IP address: the port still awaits its guest, or is in another zone
	// and has no port record.
	presumed bool
	// weak means that the port's right to the address is not yet confirmed, for example by a lease, is no longer
	// confirmed, or has ended. Such a claim loses against any claim that is not weak.
	weak bool
	// hadLease means that the pod has had a lease with this MAC address or client identifier.
	hadLease bool
}

// strongerClaimant returns the one of ports that has a stronger claim to an address than port k, which wants the
// address. If there are several, it returns the first by Key.Compare.
func (arb *Arbiter) strongerClaimant(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], claimOf func(rowgroup.Key) addressClaim) (rowgroup.Key, bool) {
	return arb.firstConflictingPort(k, network, ports, func(other rowgroup.Key) bool {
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

// firstConflictingPort returns the first of ports, by Key.Compare, that is on the network's segment and for which conflicts
// returns true. It skips k and the other ports of k's VM.
func (arb *Arbiter) firstConflictingPort(k rowgroup.Key, network string, ports iter.Seq[rowgroup.Key], conflicts func(other rowgroup.Key) bool) (rowgroup.Key, bool) {
	var found []rowgroup.Key
	for other := range ports {
		if other != k && arb.networks.IsOnSegmentOf(other, network) && !arb.objects.SameVM(other, k) && conflicts(other) {
			found = append(found, other)
		}
	}
	if len(found) == 0 {
		return rowgroup.Key{}, false
	}
	return slices.MinFunc(found, rowgroup.Key.Compare), true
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
	c := addressClaim{wants: ok && e.MAC == mac, has: arb.networks.LastKnownPort(k).HasMAC(mac), weak: arb.objects.IsTerminatingOnDeadNode(k), hadLease: e.HadLease()}
	c.has = c.has || c.wants && arb.nicHasMatchingPort(p, e, func(row nbrows.Summary) bool { return row.MAC == mac })
	return c
}

// nicHasMatchingPort reports whether an attachment's NIC has a logical switch port for which inRow returns true, in any
// pod of its VM. A migration's target pod thus inherits the claim of the source pod, and a third pod that was denied the
// source's MAC address can't take it from the target. The rows of other zones are not visible, but an address or a
// guest's DHCP state in the annotation proves that a port exists there.
func (arb *Arbiter) nicHasMatchingPort(p *input.Pod, e input.Entry, inRow func(nbrows.Summary) bool) bool {
	has := func(p *input.Pod, e input.Entry) bool {
		attached := len(e.Addrs) > 0 || p.VM != "" && e.State != "" || arb.objects.UsedWithoutDatabase() && e.HadLease()
		return inRow(arb.networks.LastKnownPort(e.Key)) || attached && arb.objects.LocationOf(p) != input.InOurZone
	}
	return arb.networks.AnyPodOfNIC(p, e, has)
}

// claimOfClientID returns a port's claim to a DHCP client identifier. For a default identifier, this is the claim to the
// MAC address that it contains. An identifier that a guest has chosen is a weaker claim than a configured one.
func (arb *Arbiter) claimOfClientID(k rowgroup.Key, id string) addressClaim {
	p, nic, ok := arb.objects.EntryOf(k)
	e := nic.ClientThat(func(c input.Entry) bool { return c.EffectiveClientID() == id })
	if arb.isSuperseded(nic, e.MAC) {
		return addressClaim{weak: true}
	}
	if ok && e.ClientID == "" && e.EffectiveClientID() == id {
		return arb.claimOfMAC(k, e.MAC)
	}
	c := addressClaim{wants: ok && e.EffectiveClientID() == id, has: arb.networks.LastKnownPort(k).HasClientID(id), weak: ok && p.VM != "" || arb.objects.IsTerminatingOnDeadNode(k), hadLease: e.HadLease()}
	c.has = c.has || c.wants && arb.nicHasMatchingPort(p, nic, func(row nbrows.Summary) bool { return row.HasClientID(id) })
	return c
}

// usesOthersClientID reports whether a guest got its address with the client identifier of another port.
func (arb *Arbiter) usesOthersClientID(k rowgroup.Key, p *input.Pod, e input.Entry) bool {
	if p.VM == "" || e.ClientID == "" {
		return false
	}
	holder, ok := arb.clientIDHolder(k, e, arb.networks.NetworkOfPort(k))
	return ok && !arb.isClientIDOwnerUncertain(holder)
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
	if id := e.EffectiveClientID(); arb.ports.ByClient.Has(id) {
		competitors := portsWithClientID(id, e.ClientID, arb.ports.ByClient, arb.ports.ByMAC)
		_, found := arb.firstConflictingPort(k, network, competitors, func(other rowgroup.Key) bool { return arb.claimOfClientID(other, id).wants })
		if found {
			return true
		}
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

// isClientIDOwnerUncertain reports whether it is uncertain that a port may use its DHCP client identifier, because
// another port wants the same one. That happens only in an Observer, which can't see the database rows that decide it.
func (arb *Arbiter) isClientIDOwnerUncertain(k rowgroup.Key) bool {
	if !arb.objects.UsedWithoutDatabase() {
		return false
	}
	_, e, _ := arb.objects.EntryOf(k)
	_, taken := arb.clientIDHolder(k, e, arb.networks.NetworkOfPort(k))
	return taken
}
