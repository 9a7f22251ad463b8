// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A port has one DHCP client for its own MAC address, and one for each further station behind its NIC. Each client is
// described by an annotationEntry with the port's key, so the same rules decide about the addresses of all of them.

// stationEntries returns an entry for each station that a NIC lists. Without the privilege there are none.
func stationEntries(e podnet.Entry) (stations []annotationEntry) {
	if e.Static.Privileges().Stations == 0 {
		return nil
	}
	for _, s := range e.Stations {
		station := annotationEntry{mac: s.MAC, term: s.Term, DHCPStatus: podnet.DHCPStatus{State: s.State, Server: s.Server, Expires: s.Expires}}
		station.setClientID(s.ClientID)
		if s.Addr.IsValid() {
			station.addrs = []netip.Prefix{s.Addr}
		}
		if s.Gateway.IsValid() {
			station.gateways = []netip.Addr{s.Gateway}
		}
		stations = append(stations, station)
	}
	return stations
}

// setPort sets the port of an entry and of its stations, and whether it is a VM's.
func (e *annotationEntry) setPort(k rowgroup.Key, isVM bool) {
	e.key, e.isVM = k, isVM
	for i := range e.stations {
		e.stations[i].setPort(k, isVM)
	}
}

// clients returns the entry itself, followed by its stations.
func (e annotationEntry) clients() []annotationEntry {
	return append([]annotationEntry{e}, e.stations...)
}

// clientThat returns the first of the entry's clients for which test returns true, or else the entry itself.
func (e annotationEntry) clientThat(test func(annotationEntry) bool) annotationEntry {
	if i := slices.IndexFunc(e.stations, test); i >= 0 && !test(e) {
		return e.stations[i]
	}
	return e
}

// clientWithAddr returns the client that uses an address, or else the entry itself.
func (e annotationEntry) clientWithAddr(a netip.Addr) annotationEntry {
	return e.clientThat(func(c annotationEntry) bool { return c.usesAddr(a) })
}

// clientWithMAC returns the client that has a MAC address, or else the entry itself.
func (e annotationEntry) clientWithMAC(mac string) annotationEntry {
	return e.clientThat(func(c annotationEntry) bool { return c.mac == mac })
}

// listsStation reports whether one of the entry's stations has a MAC address.
func (e annotationEntry) listsStation(mac string) bool {
	return slices.ContainsFunc(e.stations, func(s annotationEntry) bool { return s.mac == mac })
}

// maxStations returns how many stations the attachment may have.
func (e annotationEntry) maxStations() int { return e.static.Privileges().Stations }
