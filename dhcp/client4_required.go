// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"net/netip"
	"time"
)

// otherServersWait is how long a client waits for its required address after an offer of another one. A second server
// may be slower: dnsmasq pings an address for three seconds before it offers it.
const otherServersWait = 4 * time.Second

// OtherAddressError reports that servers answered, but none with Config.RequiredAddr.
type OtherAddressError struct {
	Required netip.Addr
	// Offered is the address that Server has offered or granted instead.
	Offered, Server netip.Addr
	// Conflict describes the last address that the client has declined, if any.
	Conflict string
}

// Error names both addresses and the server.
func (e *OtherAddressError) Error() string {
	// Remedy: [Reserve the requested address](../guides/fixed-address.md) on the DHCP server, or correct the pod's `ips`.
	text := fmt.Sprintf("requested %s, but DHCP server %s offers %s", e.Required, e.Server, e.Offered)
	if e.Conflict != "" {
		text += " (" + e.Conflict + ")"
	}
	return text
}

// acceptsAddr reports whether RequiredAddr allows an address.
func (c Config) acceptsAddr(addr netip.Prefix) bool {
	return !c.RequiredAddr.IsValid() || c.RequiredAddr == addr.Addr()
}

// awaitRequiredOffer returns an offer of the required address. If none comes in time, it returns first, the offer of
// another address.
func (x *exchange) awaitRequiredOffer(ctx context.Context, first Lease) Lease {
	ctx, cancel := context.WithTimeout(ctx, otherServersWait)
	defer cancel()
	offer, err := x.broadcast(ctx, query4{addr: x.cfg.RequiredAddr, requireAddr: true}, 0)
	if err != nil {
		return first
	}
	return offer
}

func (x *exchange) otherAddressError(offer Lease) error {
	return &OtherAddressError{Required: x.cfg.RequiredAddr, Offered: offer.Addr.Addr(), Server: offer.Server, Conflict: x.stats.Conflict}
}
