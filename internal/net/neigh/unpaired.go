// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"context"
	"net/netip"
)

type unpairedKey struct{}

// Unpaired is for the exchanges of a client that may have put its IPv4 address on a device with another MAC address.
func Unpaired(ctx context.Context) context.Context {
	return context.WithValue(ctx, unpairedKey{}, true)
}

// SenderFor returns the sender address of the ARP requests for a client that has the address own. After Unpaired that is
// 0.0.0.0, which changes no ARP cache.
func SenderFor(ctx context.Context, own netip.Addr) netip.Addr {
	if ctx.Value(unpairedKey{}) != nil {
		return netip.IPv4Unspecified()
	}
	return own
}
