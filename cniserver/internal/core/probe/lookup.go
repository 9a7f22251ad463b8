// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Some leaves of EVPN fabrics drop broadcast ARP probes, but answer any other request from their tables. A lookup is such a request.
// Its sender is 255.255.255.255, which no host can have. So like a probe, it pairs no addresses, and no cache learns from it. Linux
// hosts ignore it. Port security would drop it, so it is sent on the uplinks.

// lookupPatience takes no longer than the probes that a lookup accompanies.
var lookupPatience = Patience{Tries: 2, Wait: 175 * time.Millisecond}

func lookupSender() netip.Addr { return netip.AddrFrom4([4]byte{255, 255, 255, 255}) }

// SendLookup is Send for a lookup.
func (c *Capture) SendLookup(ctx context.Context, addr netip.Addr) {
	if framebudget.WaitToProbe(ctx, len(c.taps)) == nil {
		c.write(c.AsUplink, lookupSender(), Neighbor{Addr: addr}, 0)
	}
}

// LookUp returns the MAC address that the node's switch gives for an address, or nil. That host may be gone.
func (c *Capture) LookUp(ctx context.Context, p Patience, addr netip.Addr) net.HardwareAddr {
	return c.ask(ctx, p, c.AsUplink, addr, anyReply, func() { c.SendLookup(ctx, addr) })
}

// LookupOn returns the neigh.Lookup of a segment, for a question that a workload waits for. It is nil if no switch can answer there.
func (p *Prober) LookupOn(on state.Segment) neigh.Lookup { return p.lookupOn(on, awaitRetransmission) }

// awaitRetransmission charges a lookup like the repeated probes beside it.
func awaitRetransmission(ctx context.Context) error {
	return framebudget.Wait(framebudget.Repeated(framebudget.Insistent(ctx)))
}

func (p *Prober) lookupOn(on state.Segment, awaitTurn func(context.Context) error) neigh.Lookup {
	if !on.HasOutsideHosts() {
		return nil
	}
	return func(ctx context.Context, addr netip.Addr) (host net.HardwareAddr) {
		// Without an uplink to send on, the probes alone decide.
		_ = p.WithCapture(ctx, on, []netip.Addr{addr}, func(c *Capture) {
			host = c.ask(ctx, lookupPatience, c.AsUplink, addr, anyReply, func() {
				if awaitTurn(ctx) == nil {
					c.write(c.AsUplink, lookupSender(), Neighbor{Addr: addr}, 0)
				}
			})
		})
		return host
	}
}

// Locate is Resolve for a caller to whom silence means something. The result may come from a switch: see Confirm.
func (p *Prober) Locate(ctx context.Context, link *rawlink.Link, on state.Segment, addr netip.Addr) (net.HardwareAddr, error) {
	if err := link.SelectFamily(addr); err != nil {
		return nil, err
	}
	// The failover of a station waits for this, so the lookups don't queue behind the probes.
	host, err := neigh.NewProbeQuery(link, link.HardwareAddr(), addr).Locate(ctx, p.lookupOn(on, framebudget.Wait), neigh.Neighbor)
	if host == nil && err == nil {
		return nil, neigh.ErrSilent
	}
	return host, err
}

// Confirm returns neigh.ErrSilent unless a host that Locate has just found answers by itself. A switch may still owe a reply to
// each of Locate's broadcasts, so the host has to answer more often than that.
func Confirm(ctx context.Context, link *rawlink.Link, host Neighbor) error {
	query := neigh.NewProbeQuery(link, link.HardwareAddr(), host.Addr)
	for range neigh.Neighbor.Tries + 1 {
		if isThere, err := query.Poll(ctx, host.MAC, neigh.Holder); !isThere {
			return cmp.Or(err, neigh.ErrSilent)
		}
	}
	return nil
}
