// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import "net/netip"

// RelayQuestion has a gateway node listen for a few seconds on the question's PhysicalNetwork and VLAN. The replies that OVN's relay
// drops can be seen only there.
type RelayQuestion struct {
	// Clients are the MAC addresses of the DHCP clients whose messages count.
	Clients []string `json:"clients"`
}

// RelayedMessage is a DHCP message between OVN's relay and a server.
type RelayedMessage struct {
	Client  string `json:"client"`
	IsReply bool   `json:"isReply,omitempty"`
	// From and To are those of the packet.
	From netip.AddrPort `json:"from"`
	To   netip.AddrPort `json:"to"`
	// Relay is the field giaddr.
	Relay netip.Addr `json:"relay"`
	// IsFragmented says that the message takes several packets. The fields below are then unknown.
	IsFragmented bool `json:"isFragmented,omitempty"`
	// Server is the server identifier, or the zero Addr if there is none.
	Server netip.Addr `json:"server,omitzero"`
	// Offer is the address in an OFFER or ACK, or else the zero Prefix. Its length is 0 if the message has no valid subnet mask.
	Offer netip.Prefix `json:"offer,omitzero"`
}
