// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import "net/netip"

// Takeover lets an adopted address or a station follow a failover to another NIC of its namespace.
//
// The controller offers it with its rejection of the new NIC's claim. That NIC's node daemon then asks the network for Addr,
// and accepts the offer if nobody answers. The holder's node and controller take no part, because they may be what has failed.
type Takeover struct {
	// Addr is the address for which the holder has to be silent. It is the zero Addr for a station that has no lease yet.
	Addr netip.Addr `json:"address,omitzero"`
	// Term numbers the holders. It is one more than that of the present holder, so an accepted offer displaces no later one.
	Term int `json:"term"`
}

// IsZero reports whether there is no offer.
func (t Takeover) IsZero() bool { return t == Takeover{} }
