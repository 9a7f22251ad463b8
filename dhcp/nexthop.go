// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"cmp"
	"net/netip"
)

// nextHop returns the station to which to send a datagram for the server. Without a route
// it is the server itself, which may be on the link after all: it has answered a broadcast.
func nextHop(lease Lease) netip.Addr {
	return cmp.Or(routedHop(lease), lease.Server)
}

// routedHop returns the next hop of the lease's most specific route to the server; the zero Addr if
// there is no route. The subnet wins over a static route of the same length.
func routedHop(lease Lease) netip.Addr {
	hop, bits := lease.Gateway, -1
	for _, r := range append([]Route{{Dst: lease.Addr}}, lease.Routes...) {
		if r.Dst.Contains(lease.Server) && r.Dst.Bits() > bits {
			hop = cmp.Or(r.Gateway, lease.Server)
			bits = r.Dst.Bits()
		}
	}
	return hop
}
