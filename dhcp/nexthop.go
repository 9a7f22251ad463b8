// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import "net/netip"

// nextHop returns the station to which to send a datagram for the server: the server
// itself if it is on the subnet, or else the gateway. Without a gateway it is the
// server too, which may be on the link after all: it has answered a broadcast.
func nextHop(lease Lease) netip.Addr {
	if !lease.Addr.Contains(lease.Server) && lease.Gateway.IsValid() {
		return lease.Gateway
	}
	return lease.Server
}
