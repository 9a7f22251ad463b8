// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// renewLease sends one request to extend a lease. It returns the lease as the server has renewed it, possibly with
// another address. The error is rawlink.ErrNoAnswer if no answer came within wait, and a *rejection if the address must
// no longer be used.
//
// RFC 2131, 4.3.2 and table 4: the address is in ciaddr, not in option 50, and option 54 names no server.
// The message is sent from the leased address. In RENEWING it goes to the lease's server, and only that
// server's answer counts. In REBINDING it goes to all servers. Any of them may answer, and is the lease's
// server from then on. Servers answer to the leased address, so the message needs no broadcast flag.
//
// OVN's relay ignores a broadcast from the leased address, so behind it a client rebinds from 0.0.0.0. The relay sends
// the answer to yiaddr unless it has the broadcast flag, and port security would drop a NAK or another address.
func renewLease(ctx context.Context, c conn, cfg Config, opts keeperOptions, lease Lease, rebinding bool, wait time.Duration) (Lease, error) {
	if cfg.IPv6 {
		return renewLease6(ctx, c, cfg, opts, lease, rebinding, wait)
	}
	x := opts.newExchange(c, cfg)
	// secs is the "seconds elapsed since client began address acquisition or renewal process".
	x.secs = uint16(min(max(x.keeper.now().Sub(lease.Renew), 0)/time.Second, 0xffff))
	m := x.newMessage(dhcpv4.MessageTypeRequest)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	from := netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort)
	to, hopHW := serverBroadcastAddr(), ether.Broadcast()
	q := query4{client: x.cfg, xid: x.xid, isRequest: true, held: lease.Addr, mayChangeAddr: !cfg.Probe, isUnicast: !rebinding}
	if rebinding && cfg.OVNRelay {
		from = netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
		m.SetBroadcast()
	}
	if !rebinding {
		q.server, to = lease.Server, netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort)
		hop := neigh.Query{Conn: c, SenderMAC: lease.HardwareAddr, SenderIP: neigh.SenderFor(ctx, lease.Addr.Addr()), Target: lease.NextHop()}
		err := hop.Resolve(ctx)
		hopHW = hop.TargetMAC
		if errors.Is(err, rawlink.ErrNoAnswer) && len(lease.ServerHW) == 6 {
			hopHW, err = lease.ServerHW, nil
		}
		if err != nil {
			return Lease{}, fmt.Errorf("resolve next hop %s: %w", hop.Target, err)
		}
	}
	q.sent = x.keeper.now()
	renewed, err := x.sendAndAwait(ctx, q, ether.UDPFrame(lease.HardwareAddr, hopHW, from, to, m.ToBytes()), wait)
	return renewed, x.explainSilence(err)
}
