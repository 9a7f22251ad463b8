// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"net/netip"
	"time"
)

// Unconfirmed says why the node has not seen the address with which a workload has started work. It is the zero value if there is
// no such doubt.
type Unconfirmed struct {
	Addr netip.Addr `json:"addr"`
	// Since is when the ADD gave up waiting.
	Since time.Time `json:"since,omitzero"`
	// NextHop is the gateway or DHCP server that has not answered the ADD. It is the zero Addr if no answer was to be expected.
	NextHop netip.Addr `json:"next_hop,omitzero"`
	// IsDropped says that OVN's flows lack the address.
	IsDropped bool `json:"dropped,omitempty"`
}

// String returns the doubt as a clause for an Event or a problem.
func (u Unconfirmed) String() string {
	if u.IsDropped {
		return fmt.Sprintf("OVN does not let the pod use address %s yet", u.Addr)
	}
	return fmt.Sprintf("address %s has not been seen to work: its next hop %s didn't answer", u.Addr, u.NextHop)
}
