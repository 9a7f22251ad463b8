// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Station is a further DHCP client behind a VM's NIC, such as a nested VM. The node daemon lists it in the entry when it
// has heard its first DHCP message. The controller only reads it, or copies it to the target of a migration.
type Station struct {
	// MAC is in lower case, with colons.
	MAC string `json:"mac"`
	// State is StateOpen until the station has a lease, and while it looks for another one. Otherwise it is StateBound.
	State string `json:"state"`
	// Addr is the leased IPv4 address with the prefix length of its subnet, or the zero Prefix. The fields below are as
	// in DHCPStatus.
	Addr     netip.Prefix `json:"address,omitzero"`
	Gateway  netip.Addr   `json:"gateway,omitzero"`
	Server   netip.Addr   `json:"server,omitzero"`
	ClientID string       `json:"client_id,omitempty"`
	Expires  time.Time    `json:"expires,omitzero"`
	// Identity is as in GuestRenewal.
	Identity string `json:"identity,omitempty"`
	// Renewal has the other fields of GuestRenewal.
	Renewal GuestRenewal `json:"renewal,omitzero"`
	// Term is that of the Takeover which the node daemon has accepted for the station, or 0.
	Term int `json:"term,omitempty"`
}

// Admission is the controller's answer to the stations of an entry. The node daemon only reads it.
type Admission struct {
	// Admitted are the MAC addresses of the stations that the port has. Only these count as taken in other zones.
	Admitted []string `json:"admitted,omitempty"`
	// Rejected are the other stations. One without a Takeover stays until the node daemon removes the station from the entry.
	Rejected []RejectedStation `json:"rejected,omitempty"`
	// Conflicting are those of the admitted stations that may not use their address, because another client has it.
	Conflicting []string `json:"conflicting,omitempty"`
}

// RejectedStation says why a port can't have a station.
type RejectedStation struct {
	MAC string `json:"mac"`
	// Message names the MAC address, the cause and the remedy.
	Message string `json:"message"`
	// Takeover is set if the port can have the station once its holder is silent.
	Takeover Takeover `json:"takeover,omitzero"`
}

// IsZero reports whether there is nothing to write into an entry. a may be nil.
func (a *Admission) IsZero() bool { return a == nil || len(a.Admitted)+len(a.Rejected) == 0 }

// Admits reports whether the port has the station with a MAC address. a may be nil.
func (a *Admission) Admits(mac string) bool { return a != nil && slices.Contains(a.Admitted, mac) }

// Equal reports whether both give the same answers in the same order. Either may be nil.
func (a *Admission) Equal(other *Admission) bool {
	if a.IsZero() || other.IsZero() {
		return a.IsZero() == other.IsZero()
	}
	return slices.Equal(a.Admitted, other.Admitted) && slices.Equal(a.Rejected, other.Rejected) && slices.Equal(a.Conflicting, other.Conflicting)
}

// Rejection returns why the port can't have the station with a MAC address, or "" if it is not rejected. a may be nil.
func (a *Admission) Rejection(mac string) string { return a.rejectionOf(mac).Message }

// Takeover returns the offer for the station with a MAC address, or the zero Takeover. a may be nil.
func (a *Admission) Takeover(mac string) Takeover { return a.rejectionOf(mac).Takeover }

func (a *Admission) rejectionOf(mac string) RejectedStation {
	if a == nil {
		return RejectedStation{}
	}
	i := slices.IndexFunc(a.Rejected, func(r RejectedStation) bool { return r.MAC == mac })
	if i < 0 {
		return RejectedStation{}
	}
	return a.Rejected[i]
}

// HasConflict reports whether the station with a MAC address may not use its address. a may be nil.
func (a *Admission) HasConflict(mac string) bool {
	return a != nil && slices.Contains(a.Conflicting, mac)
}

// validateStations returns an error if no node daemon can have listed the stations for an attachment with the MAC address own.
func validateStations(stations []Station, own string) error {
	if len(stations) > MaxStations {
		return fmt.Errorf("%d stations: at most %d are possible", len(stations), MaxStations)
	}
	seen := []string{own}
	for _, s := range stations {
		if slices.Contains(seen, s.MAC) {
			return fmt.Errorf("MAC address %s is in the entry twice", s.MAC)
		}
		if err := s.Validate(); err != nil {
			return err
		}
		seen = append(seen, s.MAC)
	}
	return nil
}

// Validate returns an error if an entry can't have the station. That would make the whole entry invalid, so the node
// daemon has to check each station that it hears.
func (s Station) Validate() error {
	mac, macErr := ParseMAC(s.MAC)
	_, idErr := hex.DecodeString(s.ClientID)
	addr := s.Addr.Addr()
	switch {
	case cmp.Or(macErr, idErr) != nil, mac.String() != s.MAC, IsVirtualMAC(mac):
		return fmt.Errorf("no station can have the MAC address %.100q with the client identifier %.100q", s.MAC, s.ClientID)
	case s.Term < 0:
		return fmt.Errorf("station %s: term %d is negative", s.MAC, s.Term)
	case s.State != StateOpen && s.State != StateBound:
		return fmt.Errorf("station %s: invalid state %.100q", s.MAC, s.State)
	case s.State == StateBound && !addr.IsValid(), addr.IsValid() && (!addr.Is4() || !isAssignable(addr)):
		return fmt.Errorf("station %s: %q is not an address that it can have", s.MAC, s.Addr)
	}
	return nil
}

// admissionIn returns the Admission in the JSON form of an entry, or nil if it has no valid one.
func admissionIn(entry json.RawMessage) *Admission {
	var fields struct {
		Admission *Admission `json:"admission"`
	}
	if json.Unmarshal(entry, &fields) != nil {
		return nil
	}
	return fields.Admission
}
