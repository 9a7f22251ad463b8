// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// longestStationIdentity keeps the stations of a guest from filling its pod's annotation. It counts hexadecimal digits.
const longestStationIdentity = 512

// Station is the recorded state of a further DHCP client behind a guest's NIC.
type Station struct {
	MAC string `json:"mac"`
	// Admitted says that the controller has given the station a place on the port.
	Admitted bool `json:"admitted,omitempty"`
	// Term is podnet.Station.Term.
	Term int `json:"term,omitempty"`
	// Port follows the station's DHCP as that of a guest.
	Port watcher.State `json:"port"`
}

// Entry returns the station for the annotation. Expires is by the keeper's clock. The lease of a station that is not
// admitted is left out: the guest may have named another host's MAC address, and copied its transaction ID.
func (s Station) Entry() podnet.Station {
	e := podnet.Station{MAC: s.MAC, State: podnet.StateOpen, Term: s.Term}
	p := s.Port.Published
	if !s.Admitted || !p.Addr.IsValid() {
		return e
	}
	if p.State == podnet.StateBound {
		e.State = podnet.StateBound
	}
	e.Addr, e.Gateway, e.Server, e.ClientID, e.Expires = p.Addr, p.Gateway, p.Server, p.ClientID, p.Expires
	if len(p.Renewal.Identity) <= longestStationIdentity {
		e.Identity = p.Renewal.Identity
	}
	e.Renewal = p.Renewal
	e.Renewal.Identity = ""
	return e
}

// HasTakenOver reports whether a MAC address is that of a station which has moved to the attachment from another NIC.
func (a Attachment) HasTakenOver(mac string) bool {
	return slices.ContainsFunc(a.Stations, func(s Station) bool { return s.MAC == mac && s.Term > 0 })
}

// MaxStations returns how many stations the node admits behind the attachment. It has to see all their DHCP messages.
func (a Attachment) MaxStations() int {
	if a.Watched == nil || a.HasVF() {
		return 0
	}
	return a.Static.Privileges().Stations
}
