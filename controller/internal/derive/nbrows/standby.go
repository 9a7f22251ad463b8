// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"

const (
	// UnlistedKey is the key of external_ids that holds the port's own element of the column addresses during a migration.
	UnlistedKey = "ovn-dhcp-ipam/unlisted-addresses"
	// StandbyKey is the key of external_ids that marks a port on standby.
	StandbyKey = "ovn-dhcp-ipam/standby"
)

// IsOnStandby reports whether a port is enabled for a guest that has yet to migrate to it.
func IsOnStandby(p nbdb.Port) bool { return p.ExternalIDs[StandbyKey] != "" }

// AddressesOf returns a port's column addresses, or its own element if that is unlisted during a migration.
func AddressesOf(p nbdb.Port) []string {
	if own := p.ExternalIDs[UnlistedKey]; own != "" {
		return []string{own}
	}
	return p.Addresses
}

// standbySummary holds the fields of a Summary that a port on standby only mirrors.
type standbySummary struct {
	isSet           bool
	addrs, stations string
}

// onStandby returns the summary of a port that has no claim to the addresses in h.
func (h Summary) onStandby() Summary {
	h.standby = standbySummary{isSet: true, addrs: h.Addrs, stations: h.Stations}
	h.Disabled = true
	h.Addrs, h.Virtual, h.Stations = "", "", ""
	return h
}

// AsForwarded returns the summary for the guards against spoofing, to which a port on standby is enabled.
func (h Summary) AsForwarded() Summary {
	if h.standby.isSet {
		h.Disabled = false
		h.Addrs, h.Stations = h.standby.addrs, h.standby.stations
	}
	return h
}
