// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

const (
	// RFC 5227 asks three times too, but takes up to nine seconds for it. Its
	// intervals are for networks on which a frame may take seconds.
	probes    = 3
	probeWait = 150 * time.Millisecond
	// declineWait is the least time between a DECLINE and starting over (RFC 2131, 3.1, step 5).
	declineWait = 10 * time.Second
)

// conflict is the error that another station uses an address.
type conflict struct {
	addr netip.Addr
	user net.HardwareAddr
}

func (c *conflict) Error() string { return fmt.Sprintf("%s is in use by %s", c.addr, c.user) }

// probe asks by ARP who has the leased address, without giving an address of its
// own. If another station has it, probe declines the lease and returns a *conflict.
func (x *exchange) probe(ctx context.Context, lease Lease) error {
	nobody, addr := netip.IPv4Unspecified(), lease.Addr.Addr()
	send := bestEffort(x.conn, ether.ARPRequest(x.cfg.HardwareAddr, nobody, addr))
	var requests series
	for range probes {
		var user net.HardwareAddr
		err := requests.transmit(ctx, x.conn, send, probeWait, func(frame []byte) (ok bool) {
			user, ok = ether.ParseARPReply(frame, nobody, addr)
			return ok && !bytes.Equal(user, x.cfg.HardwareAddr)
		})
		switch {
		case err == nil:
			return errors.Join(&conflict{addr, user}, x.decline(ctx, lease))
		case !errors.Is(err, errUnanswered):
			return fmt.Errorf("probing %s: %w", addr, err)
		}
	}
	return nil
}

// decline tells the server that the address is not free. It broadcasts that from
// 0.0.0.0, because the client must not use the address (RFC 2131, table 5).
func (x *exchange) decline(ctx context.Context, lease Lease) error {
	x.cfg.metrics.declined()
	m := clientMessage(dhcpv4.MessageTypeDecline, x.xid, x.cfg.HardwareAddr, x.cfg.ClientID)
	m.Options[dhcpv4.OptionRequestedIPAddress.Code()] = lease.Addr.Addr().AsSlice()
	m.Options[dhcpv4.OptionServerIdentifier.Code()] = lease.Server.AsSlice()
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	return sendOnce(ctx, x.conn, ether.UDPFrame(x.cfg.HardwareAddr, ether.Broadcast(), from, allServers(), m.ToBytes()))
}
