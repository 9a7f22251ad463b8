// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package uplink tells a node that the network of a running pod has been connected to the site in another place.
//
// A node reads a network's configuration only at the ADD. It can't go by the NAD later, because the controller rejects an edit
// until all NADs of the network agree. So the controller writes the settings that are in force into the entries of the ports that
// an edit has affected, and keeps them current from then on. Other pods cost no write.
package uplink

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Field is the field of an entry that has the Settings.
const Field = entry.Extra[Settings](entry.PortUplink)

// maxVLAN is the highest ID of a VLAN.
const maxVLAN = 4094

// Settings are those of a network's settings that OVN applies to running pods, and that a node needs for its own frames and rules.
// This is a stored format.
type Settings struct {
	PhysicalNetwork string `json:"physical_network"`
	VLAN            int    `json:"vlan,omitempty"`
	// NextHop is ipam.relay.nextHop, or the zero Addr for a network without a router.
	NextHop netip.Addr `json:"next_hop,omitzero"`
}

// Of returns the settings in a valid configuration.
func Of(conf *podnet.NetConf) Settings {
	s := Settings{PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID}
	if relay := conf.DHCP.Relay; relay != nil {
		s.NextHop, _ = netip.ParseAddr(relay.NextHop)
	}
	return s
}

// IsValid reports whether a network can have these settings.
func (s Settings) IsValid() bool {
	return s.PhysicalNetwork != "" && s.VLAN >= 0 && s.VLAN <= maxVLAN && !s.NextHop.Is6()
}
