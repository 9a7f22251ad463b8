// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"encoding/hex"
	"fmt"
	"iter"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Unless they are told to match by MAC address, dnsmasq, Kea and ISC dhcpd find a lease by its client identifier first. They
// then let any client with that identifier take and renew the lease, and dnsmasq and Kea also let it release the lease.
//
// The node sends a pod's identifier itself, so a second pod with the same one gets no port, and never reaches the server.
// A guest sends what it likes, and the clones of a VM all send the same. So a guest's identifier is no claim. It matters only if
// the server has leased one address twice because of it, and the rules for that address then decide between two guests.

// hasGuestsClientID reports whether a client is a VM or one of its stations, and has another identifier than its MAC address.
func hasGuestsClientID(e input.Entry) bool { return e.IsVM && e.ClientID != "" }

// clientIDProblems returns a problem if a client's DHCP client identifier belongs to a node, a router or another port.
func (arb *Arbiter) clientIDProblems(e input.Entry, network string) []problem.Problem {
	k := e.Key
	if mac, ok := macInClientID(e.ClientID); ok {
		if err := arb.networks.LayoutOfPort(k).CheckMAC(mac); err != nil {
			message := fmt.Sprintf("the DHCP client identifier names MAC address %s, which is in use on network %q: %v", mac, network, err)
			inUse := problem.New(object.Pod(k.PodName()), podevent.DHCPClientIDInUse, message)
			return []problem.Problem{inUse.With(podevent.Fact{Attachment: k.NADKey(), ClientID: e.EffectiveClientID()})}
		}
	}
	holder, ok := arb.clientIDHolder(e, network)
	if !ok {
		return nil
	}
	return []problem.Problem{clientIDInUse(e, network, holder)}
}

// clientIDInUse returns the problem of a client that shares its identifier with the holder of a lease. Its facts name no
// address, because the node would decline that without asking the server first, and so might end the holder's lease.
func clientIDInUse(e input.Entry, network string, holder rowgroup.Key) problem.Problem {
	id, _ := hex.DecodeString(e.EffectiveClientID()) // the message shows only the part that can be decoded
	message := fmt.Sprintf("DHCP client identifier %q is in use on network %q by pod %s (attachment %s): the server may give both the same lease",
		id, network, holder.PodName(), holder.NADKey())
	if hasGuestsClientID(e) {
		message = fmt.Sprintf("the guest can't use %s on network %q, because it has leased that address with the DHCP client identifier of pod %s (attachment %s), which is %s",
			e.IPv4Prefix().Addr(), network, holder.PodName(), holder.NADKey(), net.HardwareAddr(id))
	}
	inUse := problem.New(object.Pod(e.Key.PodName()), podevent.DHCPClientIDInUse, message)
	return inUse.With(podevent.Fact{Attachment: e.Key.NADKey(), ClientID: e.EffectiveClientID(), Holder: AsHolder(holder)})
}

// clientIDHolder returns the port that prevents a client from using its DHCP client identifier on a network.
func (arb *Arbiter) clientIDHolder(e input.Entry, network string) (rowgroup.Key, bool) {
	if hasGuestsClientID(e) {
		return arb.ownerOfGuestsLease(e, network)
	}
	k, id := e.Key, e.EffectiveClientID()
	if e.ClientID == "" && !arb.ports.ByClient.Has(id) {
		return rowgroup.Key{}, false
	}
	claims := func(k rowgroup.Key) addressClaim { return arb.claimOfClientID(k, id) }
	if holder, ok := arb.strongerClaimant(k, network, portsWithClientID(id, e.ClientID, arb.rows.ByClient, arb.rows.ByMAC), claims); ok {
		return holder, true
	}
	return arb.strongerClaimant(k, network, portsWithClientID(id, e.ClientID, arb.ports.ByClient, arb.ports.ByMAC), claims)
}

// ownerOfGuestsLease returns the port whose lease a guest has got by sending that port's identifier. The owner has leased the
// same address, or is a pod that is just asking for its lease, and must not find the address in use.
func (arb *Arbiter) ownerOfGuestsLease(e input.Entry, network string) (rowgroup.Key, bool) {
	leased := e.IPv4Prefix().Addr()
	if !hasGuestsClientID(e) || !leased.IsValid() {
		return rowgroup.Key{}, false
	}
	return arb.firstConflictingPort(e.Key, network, portsWithClientID(e.ClientID, e.ClientID, arb.ports.ByPodClient, arb.ports.ByMAC), func(other rowgroup.Key) bool {
		if claim := arb.claimOfClientID(other, e.ClientID); !claim.wants || claim.weak {
			return false
		}
		p, nic, _ := arb.objects.EntryOf(other)
		return arb.sharesLease(e, other, leased) || !nic.IsVM && nic.LeasesIPv4() && p.IsAttaching(nic)
	})
}

// sharesLease reports whether a client of another port has leased the same address with the same identifier as e.
func (arb *Arbiter) sharesLease(e input.Entry, other rowgroup.Key, ip netip.Addr) bool {
	_, nic, ok := arb.objects.EntryOf(other)
	hasLease := func(c input.Entry) bool { return c.LeasesIPv4() && c.IPv4Prefix().Addr() == ip }
	theirs := nic.ClientWithAddr(ip)
	return ok && hasLease(e) && hasLease(theirs) && theirs.MAC != e.MAC && theirs.EffectiveClientID() == e.EffectiveClientID()
}

// hasExpiredLease reports whether a port's lease of an address has run out. Any server may then lease the address to a clone, and a
// DECLINE ends no lease of the port.
func (arb *Arbiter) hasExpiredLease(k rowgroup.Key, ip netip.Addr) bool {
	_, nic, _ := arb.objects.EntryOf(k)
	expires := nic.ClientWithAddr(ip).Expires
	return nic.IsVM && !expires.IsZero() && arb.derivations.Passed(expires)
}

// awaitsGuestBesideClone reports whether an ADD has got a guest's lease back, which another guest with the same identifier has too.
// That the other has booted sooner doesn't show that the server has taken the lease away.
func (arb *Arbiter) awaitsGuestBesideClone(e input.Entry, ip netip.Addr) bool {
	if !e.AwaitsGuest() {
		return false
	}
	_, found := arb.firstConflictingPort(e.Key, arb.networks.NetworkOfPort(e.Key), arb.ports.ByIP.Get(ip.String()), func(other rowgroup.Key) bool {
		return arb.sharesLease(e, other, ip)
	})
	return found
}

// claimOfClientID returns a port's claim to a DHCP client identifier. For a default identifier, this is the claim to the
// MAC address that it contains.
func (arb *Arbiter) claimOfClientID(k rowgroup.Key, id string) addressClaim {
	p, nic, ok := arb.objects.EntryOf(k)
	e := nic.ClientThat(func(c input.Entry) bool { return c.EffectiveClientID() == id })
	wants := ok && e.EffectiveClientID() == id
	switch {
	case wants && e.ClientID == "":
		return arb.claimOfMAC(k, e.MAC)
	case nic.IsVM:
		return addressClaim{weak: true}
	case wants:
		return arb.claimOfPort(p, nic, func(row nbrows.Summary) bool { return row.HasClientID(id) })
	}
	return addressClaim{has: arb.networks.LastKnownPort(k).HasClientID(id), weak: arb.objects.IsTerminatingOnDeadNode(k)}
}

// isClientIDContested reports whether a client claims its DHCP client identifier, and another port does too.
func (arb *Arbiter) isClientIDContested(e input.Entry, network string) bool {
	id := e.EffectiveClientID()
	if hasGuestsClientID(e) || !arb.ports.ByPodClient.Has(id) {
		return false
	}
	competitors := portsWithClientID(id, e.ClientID, arb.ports.ByPodClient, arb.ports.ByMAC)
	_, found := arb.firstConflictingPort(e.Key, network, competitors, func(other rowgroup.Key) bool { return arb.claimOfClientID(other, id).wants })
	return found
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
