// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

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

// admittedStation is a station that a port may have.
type admittedStation struct {
	entry annotationEntry
	// addrs holds the station's address, unless it has none or may not use it.
	addrs []netip.Addr
	// problems are those with its address or client identifier.
	problems []problem.Problem
}

// checkCanHaveStations returns an error if there can be no further stations behind an attachment.
func (arb *addressArbiter) checkCanHaveStations(k rowgroup.Key, p *pod, e annotationEntry) error {
	switch {
	case p.vm == "":
		return errors.New("only a virtual machine can have further stations")
	case arb.networks.topology(arb.networks.networkOfPort(k)).Name != podnet.TopologyLocalnet:
		return errors.New("further stations need a network with the topology localnet")
	case e.IPv6Only || e.StaticOnly:
		return errors.New("further stations need a network with a DHCPv4 server")
	}
	return nil
}

// claimOfStation returns a port's claim to the MAC address of a station that its entry lists.
func (arb *addressArbiter) claimOfStation(p *pod, e annotationEntry, mac string) addressClaim {
	if arb.isSuperseded(e, mac) {
		return addressClaim{weak: true}
	}
	has := func(p *pod, e annotationEntry) bool {
		return arb.networks.lastKnownPort(e.key).hasMAC(mac) || e.admission.Admits(mac) && arb.objects.locationOf(p) != inOurZone
	}
	// A station that is taken over stays ahead of the pods that wait for its MAC address.
	hadLease := e.admission.Admits(mac) || e.clientWithMAC(mac).term > 0
	c := addressClaim{wants: true, has: arb.networks.anyPodOfNIC(p, e, has), hadLease: hadLease}
	c.weak = !c.has && !c.hadLease || arb.objects.isTerminatingOnDeadNode(e.key)
	return c
}

// isNewStation reports whether a listed station was never admitted, in any pod of its VM, or is superseded.
func (arb *addressArbiter) isNewStation(p *pod, e annotationEntry, mac string) bool {
	c := arb.claimOfStation(p, e, mac)
	return !c.has && !c.hadLease
}

// admitStations decides about the stations in a port's entry. If takesNew is false, it leaves those undecided that were
// never admitted.
func (arb *addressArbiter) admitStations(p *pod, e annotationEntry, network string, takesNew bool) (admitted []admittedStation, rejected []podnet.RejectedStation) {
	for _, station := range e.stations {
		if why := e.admission.Rejection(station.mac); why != "" && e.admission.Takeover(station.mac).IsZero() {
			rejected = append(rejected, podnet.RejectedStation{MAC: station.mac, Message: why})
			continue
		}
		if !takesNew && arb.isNewStation(p, e, station.mac) {
			continue
		}
		err := arb.checkStationMAC(e.key, station.mac, network)
		if len(admitted) == e.maxStations() {
			err = fmt.Errorf("the NIC may have only %d stations: a cluster administrator can raise stations in the grant", e.maxStations())
		}
		if errors.Is(err, errStationLeaving) {
			continue
		}
		if err != nil {
			held, _ := errors.AsType[takeoverError](err)
			message := fmt.Sprintf("station %s is rejected: %v", station.mac, err)
			rejected = append(rejected, podnet.RejectedStation{MAC: station.mac, Message: message, Takeover: held.offer})
			continue
		}
		admitted = append(admitted, arb.withAllowedAddress(e, station, admitted, network))
	}
	return admitted, rejected
}

// checkStationMAC returns an error if no station of port k can have a MAC address.
func (arb *addressArbiter) checkStationMAC(k rowgroup.Key, mac, network string) error {
	const remedy = "give the station another MAC address"
	if err := arb.networks.layoutOfPort(k).checkMAC(mac); err != nil {
		return fmt.Errorf("its MAC address is in use: %w; %s", err, remedy)
	}
	holder, found := arb.macHolder(k, mac, network)
	if !found {
		holder, found = arb.otherNICWithMAC(k, mac, network)
	}
	if !found {
		return nil
	}
	err := fmt.Errorf("its MAC address is in use by pod %s (attachment %s); %s", holder.PodName(), holder.NADKey(), remedy)
	if offer := arb.stationTakeover(k, mac); !offer.IsZero() {
		return takeoverError{err, offer}
	}
	if arb.isStationLeaving(k, mac) {
		return errStationLeaving
	}
	return err
}

// otherNICWithMAC returns another port of k's pod that has a stronger claim to a MAC address on a segment. macHolder skips
// all ports of the same VM.
func (arb *addressArbiter) otherNICWithMAC(k rowgroup.Key, mac, network string) (rowgroup.Key, bool) {
	for _, other := range slices.SortedFunc(arb.ports.byMAC.Get(mac), rowgroup.Key.Compare) {
		isOtherNIC := other != k && other.PodName() == k.PodName() && arb.networks.isOnSegmentOf(other, network)
		if isOtherNIC && arb.hasPrecedence(other, arb.claimOfMAC(other, mac), k, arb.claimOfMAC(k, mac)) {
			return other, true
		}
	}
	return rowgroup.Key{}, false
}

// withAllowedAddress decides whether a station may use its address. The NIC itself and the older stations keep theirs.
func (arb *addressArbiter) withAllowedAddress(nic, station annotationEntry, older []admittedStation, network string) admittedStation {
	allowed, problems, clientTaken := arb.allowedAddresses(station, network)
	addrs := allowed.Addrs()
	if clientTaken {
		station.ClientID = "" // the station needs its MAC address on the port to try another identifier
	}
	if len(addrs) > 0 && (nic.usesAddr(addrs[0]) || slices.Contains(addressesOf(older), addrs[0])) {
		problems = []problem.Problem{problem.New(object.Pod(nic.key.PodName()), podevent.AddressInUse, fmt.Sprintf(
			"address %s on network %q is in use behind the same NIC: give each station its own DHCP client identifier", addrs[0], network))}
		addrs = nil
	}
	for i := range problems {
		problems[i].Message = fmt.Sprintf("station %s: %s", station.mac, problems[i].Message)
		problems[i].Advisory = true // the VM and its other stations work
	}
	return admittedStation{entry: station, addrs: addrs, problems: problems}
}

// addressesOf returns the addresses that stations may use.
func addressesOf(stations []admittedStation) (addrs []netip.Addr) {
	for _, s := range stations {
		addrs = append(addrs, s.addrs...)
	}
	return addrs
}
