// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest can make its node list any MAC address as a station. So a station that is only listed has a weak claim, which
// displaces no port. Its claim becomes as strong as a pod's once the port's row has it. The controller then writes that
// into the entry's admission, which is how other zones learn of it.

// errStationLeaving means that a station gets no answer until the row of its previous port has been changed.
var errStationLeaving = errors.New("the station is leaving another port")

// AdmittedStation is a station that a port may have.
type AdmittedStation struct {
	Entry input.Entry
	// Addrs holds the station's address, unless it has none or may not use it.
	Addrs []netip.Addr
	// Problems are those with its address or client identifier.
	Problems []problem.Problem
}

// checkCanHaveStations returns an error if there can be no further stations behind an attachment.
func (arb *Arbiter) checkCanHaveStations(k rowgroup.Key, p *input.Pod, e input.Entry) error {
	switch {
	case p.VM == "":
		return errors.New("only a virtual machine can have nested DHCP clients (the privilege stations)")
	case !arb.networks.HasOutsideHosts(arb.networks.NetworkOfPort(k)):
		return errors.New("nested DHCP clients (the privilege stations) need a network with the topology localnet")
	case e.IPv6Only || e.StaticOnly:
		return errors.New("nested DHCP clients (the privilege stations) need a network with a DHCPv4 server")
	}
	return nil
}

// claimOfStation returns a port's claim to the MAC address of a station that its entry lists.
func (arb *Arbiter) claimOfStation(p *input.Pod, e input.Entry, mac string) addressClaim {
	if arb.isSuperseded(e, mac) {
		return addressClaim{weak: true}
	}
	has := func(p *input.Pod, e input.Entry) bool {
		return arb.networks.LastKnownPort(e.Key).HasMAC(mac) || e.Admission.Admits(mac) && arb.objects.LocationOf(p) != input.InOurZone
	}
	// A station that is taken over stays ahead of the pods that wait for its MAC address.
	hadLease := e.Admission.Admits(mac) || e.ClientWithMAC(mac).Term > 0
	c := addressClaim{wants: true, has: arb.networks.AnyPodOfNIC(p, e, has), hadLease: hadLease}
	c.weak = !c.has && !c.hadLease || arb.objects.IsTerminatingOnDeadNode(e.Key)
	return c
}

// isNewStation reports whether a listed station was never admitted, in any pod of its VM, or is superseded.
func (arb *Arbiter) isNewStation(p *input.Pod, e input.Entry, mac string) bool {
	c := arb.claimOfStation(p, e, mac)
	return !c.has && !c.hadLease
}

// AdmitStations decides about the stations in a port's entry. If takesNew is false, it leaves those undecided that were
// never admitted.
func (arb *Arbiter) AdmitStations(p *input.Pod, e input.Entry, network string, takesNew bool) (admitted []AdmittedStation, rejected []podnet.RejectedStation) {
	for _, station := range e.Stations {
		if why := e.Admission.Rejection(station.MAC); why != "" && e.Admission.Takeover(station.MAC).IsZero() {
			rejected = append(rejected, podnet.RejectedStation{MAC: station.MAC, Message: why})
			continue
		}
		if !takesNew && arb.isNewStation(p, e, station.MAC) {
			continue
		}
		err := arb.checkStationMAC(e.Key, station.MAC, network)
		if len(admitted) == e.MaxStations() {
			err = fmt.Errorf("the NIC may have only %d nested DHCP clients: a cluster administrator can raise privileges.stations in the NetworkGrant", e.MaxStations())
		}
		if errors.Is(err, errStationLeaving) {
			continue
		}
		if err != nil {
			held, _ := errors.AsType[TakeoverError](err)
			message := fmt.Sprintf("nested DHCP client %s is rejected: %v", station.MAC, err)
			rejected = append(rejected, podnet.RejectedStation{MAC: station.MAC, Message: message, Takeover: held.Offer})
			continue
		}
		admitted = append(admitted, arb.withAllowedAddress(e, station, admitted, network))
	}
	return admitted, rejected
}

// checkStationMAC returns an error if no station of port k can have a MAC address.
func (arb *Arbiter) checkStationMAC(k rowgroup.Key, mac, network string) error {
	const remedy = "give the client another MAC address"
	if err := arb.networks.LayoutOfPort(k).CheckMAC(mac); err != nil {
		return fmt.Errorf("its MAC address is in use: %w; %s", err, remedy)
	}
	holder, found := arb.MACHolder(k, mac, network)
	if !found {
		holder, found = arb.otherNICWithMAC(k, mac, network)
	}
	if !found {
		return nil
	}
	err := fmt.Errorf("its MAC address is in use by pod %s (attachment %s); %s", holder.PodName(), holder.NADKey(), remedy)
	if offer := arb.stationTakeover(k, mac); !offer.IsZero() {
		return TakeoverError{err, offer}
	}
	if arb.isStationLeaving(k, mac) {
		return errStationLeaving
	}
	return err
}

// otherNICWithMAC returns another port of k's pod that has a stronger claim to a MAC address on a segment. MACHolder skips
// all ports of the same VM.
func (arb *Arbiter) otherNICWithMAC(k rowgroup.Key, mac, network string) (rowgroup.Key, bool) {
	for _, other := range slices.SortedFunc(arb.ports.ByMAC.Get(mac), rowgroup.Key.Compare) {
		isOtherNIC := other != k && other.PodName() == k.PodName() && arb.networks.IsOnSegmentOf(other, network)
		if isOtherNIC && arb.hasPrecedence(other, arb.claimOfMAC(other, mac), k, arb.claimOfMAC(k, mac)) {
			return other, true
		}
	}
	return rowgroup.Key{}, false
}

// withAllowedAddress decides whether a station may use its address. The NIC itself and the older stations keep theirs.
func (arb *Arbiter) withAllowedAddress(nic, station input.Entry, older []AdmittedStation, network string) AdmittedStation {
	allowed, problems, clientTaken := arb.AllowedAddresses(station, network)
	addrs := allowed.Addrs()
	if clientTaken {
		station.ClientID = "" // the station needs its MAC address on the port to try another identifier
	}
	if len(addrs) > 0 && (nic.UsesAddr(addrs[0]) || slices.Contains(AddressesOf(older), addrs[0])) {
		problems = []problem.Problem{problem.New(object.Pod(nic.Key.PodName()), podevent.AddressInUse, fmt.Sprintf(
			"address %s on network %q is in use behind the same NIC: give each client its own DHCP client identifier", addrs[0], network))}
		addrs = nil
	}
	for i := range problems {
		problems[i].Message = fmt.Sprintf("nested DHCP client %s: %s", station.MAC, problems[i].Message)
		problems[i].Advisory = true // the VM and its other stations work
	}
	return AdmittedStation{Entry: station, Addrs: addrs, Problems: problems}
}

// AddressesOf returns the addresses that stations may use.
func AddressesOf(stations []AdmittedStation) (addrs []netip.Addr) {
	for _, s := range stations {
		addrs = append(addrs, s.Addrs...)
	}
	return addrs
}

// A station follows a failover by a podnet.Takeover. It has no record, so its term is in the entry. Among the NICs of a namespace
// that list a station, only those with the highest term have a claim to its MAC address, client identifier and IP address.
// Every zone can tell that from the entries, even while the previous holder's node and controller are down.

// partnersWithMAC returns the ports of other NICs in k's namespace and on its segment whose entry or row has a MAC address.
func (arb *Arbiter) partnersWithMAC(k rowgroup.Key, mac string) []rowgroup.Key {
	if arb.ports.ByMAC.HasOnly(mac, k) {
		return nil
	}
	network := arb.networks.NetworkOfPort(k)
	return slices.DeleteFunc(slices.SortedFunc(arb.ports.ByMAC.Get(mac), rowgroup.Key.Compare), func(other rowgroup.Key) bool {
		if other == k || other.Namespace() != k.Namespace() || !arb.networks.IsOnSegmentOf(other, network) {
			return true
		}
		return other.PodName() != k.PodName() && arb.objects.SameVM(other, k)
	})
}

// isSuperseded reports whether a MAC address is that of a NIC's station, which another NIC lists with a higher term.
func (arb *Arbiter) isSuperseded(nic input.Entry, mac string) bool {
	if !nic.ListsStation(mac) {
		return false
	}
	return slices.ContainsFunc(arb.partnersWithMAC(nic.Key, mac), func(other rowgroup.Key) bool {
		_, theirs, ok := arb.objects.EntryOf(other)
		return ok && theirs.ClientWithMAC(mac).Term > nic.ClientWithMAC(mac).Term
	})
}

// stationTakeover returns the offer for a station that another NIC of k's namespace holds, or else the zero Takeover.
func (arb *Arbiter) stationTakeover(k rowgroup.Key, mac string) (offer podnet.Takeover) {
	for _, other := range arb.partnersWithMAC(k, mac) {
		p, e, ok := arb.objects.EntryOf(other)
		if !ok || !e.ListsStation(mac) || arb.isNewStation(p, e, mac) {
			continue
		}
		holder := e.ClientWithMAC(mac)
		offer.Term = max(offer.Term, holder.Term+1)
		if !offer.Addr.IsValid() {
			offer.Addr = holder.IPv4Prefix().Addr()
		}
	}
	return offer
}

// isStationLeaving reports whether the row of another NIC in k's namespace has a station that is no longer in its entry.
func (arb *Arbiter) isStationLeaving(k rowgroup.Key, mac string) bool {
	return slices.ContainsFunc(arb.partnersWithMAC(k, mac), func(other rowgroup.Key) bool {
		claim := arb.claimOfMAC(other, mac)
		return claim.has && !claim.wants && arb.networks.LastKnownPort(other).MAC != mac
	})
}

// TakeoverError rejects a claim until the node has found the holder silent.
type TakeoverError struct {
	Err   error
	Offer podnet.Takeover
}

func (e TakeoverError) Error() string { return e.Err.Error() }
