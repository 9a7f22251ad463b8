// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// moreServersWait is how long Inform waits for other servers after the first answer.
const moreServersWait = 250 * time.Millisecond

// Inform asks all DHCP servers by a DHCPINFORM from the leased address, and returns those that answer, ordered by
// address. It sends on the interface ifname in the network namespace at netnsPath. It changes no lease: the client has
// an address, and asks only for parameters (RFC 2131, 4.4.3). Inform returns soon after the first answer, or when ctx
// ends, which is not an error.
func Inform(ctx context.Context, netnsPath, ifname string, lease Lease) (servers []netip.Addr, err error) {
	link, err := rawlink.Open(netnsPath, ifname, rawlink.Options{LeasedAddr: lease.Addr.Addr()})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, link.Close()) }()
	return inform(ctx, link, lease)
}

func inform(ctx context.Context, c conn, lease Lease) (servers []netip.Addr, err error) {
	x := newExchange(c, Config{HardwareAddr: lease.HardwareAddr, ClientID: lease.ClientID})
	m := x.newMessage(dhcpv4.MessageTypeInform)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	frame := ether.UDPFrame(lease.HardwareAddr, ether.Broadcast(), netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort), serverBroadcastAddr(), dhcpwire.Encode(m))

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = retransmitUntilDone(ctx, c, [][]byte{frame}, func(frame []byte) {
		if server, ok := x.parseInformReply(frame); ok && !slices.Contains(servers, server) {
			servers = append(servers, server)
			time.AfterFunc(moreServersWait, stop)
		}
	})
	slices.SortFunc(servers, netip.Addr.Compare)
	return servers, err
}

// parseInformReply returns the server that sent a frame, if the frame answers a DHCPINFORM. That answer is an ACK
// without an address and a lease time (RFC 2131, 4.3.5).
func (x *exchange) parseInformReply(frame []byte) (server netip.Addr, ok bool) {
	payload, _, _, ok := dhcpPayload(frame, dhcpv4.ClientPort)
	if !ok {
		return netip.Addr{}, false
	}
	m, err := Decode(payload)
	if err != nil || m.OpCode != dhcpv4.OpcodeBootReply || m.TransactionID != x.xid || m.MessageType() != dhcpv4.MessageTypeAck || !bytes.Equal(m.ClientHWAddr, x.cfg.HardwareAddr) {
		return netip.Addr{}, false
	}
	return ServerID(m)
}
