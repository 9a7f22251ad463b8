// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"encoding/hex"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// StationsOf returns an attachment's stations for its entry in the annotation.
func (w *Writer) StationsOf(a state.Attachment) (stations []podnet.Station) {
	for _, s := range a.Stations {
		e := s.Entry()
		if !e.Expires.IsZero() {
			e.Expires = w.wallClock(e.Expires).UTC().Truncate(time.Second)
		}
		stations = append(stations, e)
	}
	return stations
}

// MigratedStations returns the stations of a guest that has migrated here, from the entry into which the controller has
// copied them. If there are more than limit, the oldest stay.
func MigratedStations(now time.Time, e podnet.Entry, limit int, toLeaseClock func(time.Time) time.Time) (stations []state.Station) {
	for _, s := range e.Stations[:min(len(e.Stations), limit)] {
		lease := dhcp.Lease{Addr: s.Addr, Gateway: s.Gateway, Server: s.Server, GuestIdentity: s.Identity}
		lease.HardwareAddr, _ = net.ParseMAC(s.MAC) // both were checked when the entry was read
		lease.ClientID, _ = hex.DecodeString(s.ClientID)
		if !s.Expires.IsZero() {
			lease.Expires = toLeaseClock(s.Expires)
		}
		admitted := s.Addr.IsValid() || e.Admission.Admits(s.MAC) // the source lists an address only for an admitted station
		s.Renewal.Identity = s.Identity
		port := withInheritedRenewal(watcher.Migrated(now, s.State, lease), standing.OfStation(now, s), s.Renewal)
		stations = append(stations, state.Station{MAC: s.MAC, Admitted: admitted, Term: s.Term, Port: port})
	}
	return stations
}
