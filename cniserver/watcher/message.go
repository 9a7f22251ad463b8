// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// message decodes a message from the guest to a DHCP server.
func (l *listener) message(now time.Time, payload []byte) Sighting {
	m, ok := l.decode(payload, dhcpv4.OpcodeBootRequest)
	if !ok {
		return nil
	}
	switch m.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		return Discover{}
	case dhcpv4.MessageTypeRequest:
		r := request{xid: m.TransactionID, at: now, addr: asked(m), server: address(m.ServerIdentifier()), clientID: clientID(m.Options)}
		l.requests.add(r)
		return Request{XID: r.xid, Addr: r.addr}
	case dhcpv4.MessageTypeDecline:
		return Decline{asked(m)}
	case dhcpv4.MessageTypeRelease:
		return Release{address(m.ClientIPAddr)}
	case dhcpv4.MessageTypeInform:
		return Inform{}
	}
	return nil
}

// reply decodes a message from a server to the guest. Only answers to the guest's own
// REQUESTs count, since anybody on the network can send a reply.
func (l *listener) reply(now time.Time, payload []byte, source net.HardwareAddr) Sighting {
	m, ok := l.decode(payload, dhcpv4.OpcodeBootReply)
	if !ok {
		return nil
	}
	server, ok := dhcp.ServerID(m)
	if !ok {
		return nil
	}
	r, ok := l.requests.find(now, m.TransactionID)
	if !ok || r.server.IsValid() && r.server != server {
		return nil
	}
	switch m.MessageType() {
	case dhcpv4.MessageTypeNak:
		// The guest need not accept it: an ACK to the same REQUEST may follow.
		return Nak{r.addr}
	case dhcpv4.MessageTypeAck:
		lease, ok := decodeLease(m, r)
		if !ok {
			return nil
		}
		lease.Server, lease.ServerHW, lease.HardwareAddr = server, slices.Clone(source), l.mac
		l.requests.remove(r.xid)
		return Ack{lease}
	}
	return nil
}

// decode decodes a message from or to the port's own client; false if it is another one's.
func (l *listener) decode(payload []byte, op dhcpv4.OpcodeType) (*dhcpv4.DHCPv4, bool) {
	m, err := dhcp.Decode(payload)
	return m, err == nil && m.OpCode == op && bytes.Equal(m.ClientHWAddr, l.mac)
}

// decodeLease returns the lease that an ACK grants; false if it grants none, like the
// answer to an INFORM, or makes no sense.
func decodeLease(m *dhcpv4.DHCPv4, r request) (dhcp.Lease, bool) {
	addr := address(m.YourIPAddr)
	period := m.IPAddressLeaseTime(0)
	bits, ok := dhcp.PrefixLength(m.Options, netip.Prefix{})
	if !ok || !dhcp.IsHost(addr) || period == 0 {
		return dhcp.Lease{}, false
	}
	lease := dhcp.Lease{Addr: netip.PrefixFrom(addr, bits), Gateway: dhcp.Gateway(m.Options, addr), ClientID: r.clientID, Acquired: wall(r.at)}
	if mtu, err := dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, m.Options); err == nil {
		lease.MTU = int(mtu)
	}
	if lease.ClientID == nil {
		lease.ClientID = append([]byte{1}, m.ClientHWAddr...) // how servers identify a client that sends none
	}
	if period != dhcpv4.MaxLeaseTime { // otherwise it never ends (RFC 2131, 3.3)
		lease.Expires = lease.Acquired.Add(period)
	}
	return lease, true
}

// asked returns the address that a client's message is about; the zero Addr if it names none.
func asked(m *dhcpv4.DHCPv4) netip.Addr {
	if a := address(m.RequestedIPAddress()); a.IsValid() {
		return a
	}
	if a := address(m.ClientIPAddr); !a.IsUnspecified() {
		return a
	}
	return netip.Addr{}
}

// clientID returns option 61, or nil if it is absent or malformed.
func clientID(o dhcpv4.Options) []byte {
	b := o.Get(dhcpv4.OptionClientIdentifier)
	if len(b) < 2 || len(b) > 255 {
		return nil
	}
	return slices.Clone(b)
}

// address returns the zero Addr if the bytes are not an address.
func address(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap()
}

// wall returns t in UTC and without its monotonic reading, so that it means the same to another process.
func wall(t time.Time) time.Time { return t.Round(0).UTC() }

const (
	// requestAge is how long a REQUEST can be answered. A client repeats it after at
	// most 64 seconds (RFC 2131, 4.1), so a later answer is for a later REQUEST.
	requestAge = 64 * time.Second
	// requestsKept limits the memory that a guest can use up. An honest client has one
	// exchange under way.
	requestsKept = 8
)

// request is a REQUEST that the guest sent.
type request struct {
	xid [4]byte
	at  time.Time
	// addr is the address that the guest asks for, and server the one that the REQUEST
	// is for; the zero Addr if the REQUEST doesn't name it.
	addr, server netip.Addr
	// clientID is nil if the REQUEST has none.
	clientID []byte
}

// requests are a port's latest REQUESTs, the oldest first.
type requests []request

// add keeps a REQUEST, and replaces an earlier one of the same transaction.
func (rs *requests) add(r request) {
	rs.remove(r.xid)
	if len(*rs) == requestsKept {
		*rs = slices.Delete(*rs, 0, 1)
	}
	*rs = append(*rs, r)
}

func (rs *requests) remove(xid [4]byte) {
	*rs = slices.DeleteFunc(*rs, func(r request) bool { return r.xid == xid })
}

func (rs requests) find(now time.Time, xid [4]byte) (request, bool) {
	i := slices.IndexFunc(rs, func(r request) bool { return r.xid == xid && now.Sub(r.at) < requestAge })
	if i < 0 {
		return request{}, false
	}
	return rs[i], true
}
