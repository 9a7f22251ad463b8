// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpecho"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// bootp is the type of a BOOTP message, which has no option 53 (RFC 1534).
const bootp = dhcpv4.MessageTypeNone

// interpretClientMessage decodes a message from the guest to a DHCP server, other than a RELEASE or DECLINE.
func (l *frameInterpreter) interpretClientMessage(now time.Time, payload []byte, source netip.Addr) Sighting {
	m, ok := l.decode(payload, dhcpv4.OpcodeBootRequest)
	if !ok {
		return nil
	}
	if source.IsUnspecified() {
		source = netip.Addr{}
	}
	switch m.MessageType() {
	case dhcpv4.MessageTypeDiscover, bootp:
		l.requests.add(newDHCPRequest(now, m))
		return Discover{Source: source}
	case dhcpv4.MessageTypeRequest:
		r := newDHCPRequest(now, m)
		l.requests.add(r)
		return Request{XID: r.xid, Addr: r.addr, Source: source}
	case dhcpv4.MessageTypeInform:
		l.requests.remove(m.TransactionID) // its ACK grants nothing
		return Inform{}
	}
	return nil
}

// interpretReply decodes a message from a server to the guest. Only answers to the guest's own requests count, since any host on
// the network can send a reply. source and sender are the addresses that the frame comes from.
func (l *frameInterpreter) interpretReply(now time.Time, payload []byte, source net.HardwareAddr, sender netip.Addr) Sighting {
	m, ok := l.decode(payload, dhcpv4.OpcodeBootReply)
	if !ok {
		return nil
	}
	r, ok := l.requests.find(now, m.TransactionID)
	if !ok || !r.isAnsweredBy(m.MessageType()) {
		return nil
	}
	server, ok := dhcp.ServerID(m)
	if !ok { // a BOOTP reply has no server identifier, and DHCP clients accept replies without one
		server = cmp.Or(r.server, sender)
	}
	if !dhcp.IsHost(server) || l.mayBeForged(now, m) {
		return nil
	}
	selected := !r.server.IsValid() || r.server == server
	if m.MessageType() == dhcpv4.MessageTypeNak {
		if !selected {
			return nil
		}
		if r.addr == l.granted.Addr.Addr() && !bytes.Equal(r.clientID, l.granted.ClientID) {
			return Nak{} // the lease belongs to another client in the guest, which keeps it
		}
		// The guest need not accept the NAK: an ACK to the same REQUEST may follow.
		return Nak{r.addr}
	}
	lease, ok := decodeLease(m, r)
	// The failover partner of the selected server may answer in its place, but not with another address.
	if !ok || !selected && lease.Addr.Addr() != r.addr {
		return nil
	}
	lease.Server, lease.ServerHW, lease.HardwareAddr = grantingServer(m, server, sender), slices.Clone(source), l.mac
	lease.Ignored = dhcp.IgnoredOptions(payload)
	l.requests.remove(r.xid)
	l.granted = lease
	if dhcpecho.MayAnswerInform(m) {
		return UnprovenAck{Lease: lease, Suspect: l.isGuestSuspect(now), Relayed: isRelayed(m)}
	}
	return Ack{Lease: lease, Relayed: isRelayed(m)}
}

// decode decodes a message from or to the port's own client. It returns false if the message is malformed or belongs to
// another client.
func (l *frameInterpreter) decode(payload []byte, op dhcpv4.OpcodeType) (*dhcpv4.DHCPv4, bool) {
	m, err := dhcp.Decode(withMagicCookie(payload))
	return m, err == nil && m.OpCode == op && bytes.Equal(m.ClientHWAddr, l.mac)
}

// withMagicCookie returns a message that can be decoded. The vendor area of a BOOTP message need not
// begin with the magic cookie (RFC 951), and has no options then.
func withMagicCookie(payload []byte) []byte {
	const vendorArea = 236
	cookie := []byte{99, 130, 83, 99}
	if len(payload) < vendorArea || bytes.HasPrefix(payload[vendorArea:], cookie) {
		return payload
	}
	return slices.Concat(payload[:vendorArea], cookie, []byte{dhcpv4.OptionEnd.Code()})
}

// decodeLease returns the lease that a reply grants, or false if it has none, or makes no sense.
func decodeLease(m *dhcpv4.DHCPv4, r dhcpRequest) (dhcp.Lease, bool) {
	addr := addrFromBytes(m.YourIPAddr)
	period := m.IPAddressLeaseTime(0)
	if m.MessageType() == bootp {
		period = m.IPAddressLeaseTime(dhcpv4.MaxLeaseTime)
	}
	bits, _ := dhcp.PrefixLength(m.Options, netip.Prefix{})
	if !dhcp.IsHost(addr) || period == 0 {
		return dhcp.Lease{}, false
	}
	lease := dhcp.Lease{Addr: netip.PrefixFrom(addr, bits), Gateway: dhcp.Gateway(m.Options, addr), ClientID: r.clientID, Acquired: wallTime(r.at)}
	lease.GuestIdentity = r.identity
	lease.Routes = dhcp.StaticRoutes(m.Options, addr)
	if mtu, err := dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, m.Options); err == nil {
		lease.MTU = int(mtu)
	}
	if period != dhcpv4.MaxLeaseTime { // otherwise the lease never ends (RFC 2131, 3.3)
		lease.Expires = lease.Acquired.Add(period)
		lease.HasTimers = dhcpecho.HasTimers(m)
		if t2 := m.IPAddressRebindingTime(period); t2 < period {
			lease.Rebind = lease.Acquired.Add(t2)
		}
	}
	return lease, true
}

// requestedAddr returns the address that a client's message is about, or the zero Addr if it names none.
func requestedAddr(m *dhcpv4.DHCPv4) netip.Addr {
	if a := addrFromBytes(m.RequestedIPAddress()); a.IsValid() {
		return a
	}
	if a := addrFromBytes(m.ClientIPAddr); !a.IsUnspecified() {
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

// addrFromBytes converts bytes to an IP address. It returns the zero Addr if they are not an address.
func addrFromBytes(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap()
}

// wallTime returns t in UTC and without its monotonic reading, so that it means the same to another process.
func wallTime(t time.Time) time.Time { return t.Round(0).UTC() }

const (
	// requestAge is how long a REQUEST can be answered. A client repeats it after at
	// most 64 seconds (RFC 2131, 4.1), so a later answer is for a later REQUEST.
	requestAge = 64 * time.Second
	// requestsKept limits the memory that a guest can use up. An honest client has one
	// exchange under way.
	requestsKept = 8
)

// dhcpRequest is a message of the guest that a server can answer with a lease: a REQUEST, a DISCOVER or a BOOTP request.
type dhcpRequest struct {
	kind dhcpv4.MessageType
	// rapid says that the guest asks for Rapid Commit (RFC 4039).
	rapid bool
	xid   [4]byte
	at    time.Time
	// addr is the address that the guest asks for, and server the one that the REQUEST is for, or the zero Addr if the
	// REQUEST doesn't name it.
	addr, server netip.Addr
	// clientID is nil if the REQUEST has none.
	clientID []byte
	// identity becomes the lease's GuestIdentity.
	identity string
}

func newDHCPRequest(now time.Time, m *dhcpv4.DHCPv4) dhcpRequest {
	return dhcpRequest{
		kind:     m.MessageType(),
		rapid:    m.Options.Has(dhcpv4.OptionRapidCommit),
		xid:      m.TransactionID,
		at:       now,
		addr:     requestedAddr(m),
		server:   addrFromBytes(m.ServerIdentifier()),
		clientID: clientID(m.Options),
		identity: dhcpidentity.Encode(m.Options),
	}
}

// isAnsweredBy reports whether a reply of this type grants or rejects the request.
func (r dhcpRequest) isAnsweredBy(reply dhcpv4.MessageType) bool {
	switch reply {
	case dhcpv4.MessageTypeAck:
		return r.kind == dhcpv4.MessageTypeRequest || r.rapid
	case dhcpv4.MessageTypeNak:
		return r.kind == dhcpv4.MessageTypeRequest
	case bootp: // a DHCP client may take it in the place of an OFFER (RFC 1534, 3)
		return r.kind != dhcpv4.MessageTypeRequest
	}
	return false
}

// pendingRequests are a port's latest requests, the oldest first.
type pendingRequests []dhcpRequest

// add keeps a REQUEST, and replaces an earlier one of the same transaction. A DISCOVER doesn't end the wait for an ACK,
// because the node repeats a new station's DISCOVER, and that copy can come after the station's REQUEST.
func (rs *pendingRequests) add(r dhcpRequest) {
	earlier, _ := rs.find(r.at, r.xid)
	if earlier.kind == dhcpv4.MessageTypeRequest && r.kind == dhcpv4.MessageTypeDiscover && !r.rapid {
		return
	}
	rs.remove(r.xid)
	if len(*rs) == requestsKept {
		*rs = slices.Delete(*rs, 0, 1)
	}
	*rs = append(*rs, r)
}

func (rs *pendingRequests) remove(xid [4]byte) {
	*rs = slices.DeleteFunc(*rs, func(r dhcpRequest) bool { return r.xid == xid })
}

func (rs pendingRequests) find(now time.Time, xid [4]byte) (dhcpRequest, bool) {
	i := slices.IndexFunc(rs, func(r dhcpRequest) bool { return r.xid == xid && now.Sub(r.at) < requestAge })
	if i < 0 {
		return dhcpRequest{}, false
	}
	return rs[i], true
}

// A guest that released its lease unnoticed would keep an address that the server can lease to another host. Servers
// accept messages that we can't decode: with wrong lengths, broken options or several types. They also find a lease by
// its client identifier, whatever the chaddr is. So a frame ends a lease if any server could read it that way. That can
// only affect the sender's own port.

// parseReleaseOrDecline returns the Release or Decline that a guest's IPv4 frame may be, or nil.
func parseReleaseOrDecline(frame []byte) Sighting {
	const ciaddr = 12
	payload := payloadToServer(frame)
	for _, kind := range possibleValues(payload, dhcpv4.OptionDHCPMessageType) {
		client := addrFromBytes(payload[ciaddr : ciaddr+4])
		switch dhcpv4.MessageType(kind[0]) {
		case dhcpv4.MessageTypeRelease:
			return Release{client}
		case dhcpv4.MessageTypeDecline:
			return Decline{declinedAddr(possibleValues(payload, dhcpv4.OptionRequestedIPAddress), client)}
		}
	}
	return nil
}

// declinedAddr returns the address that a DECLINE is about, or the zero Addr if it names none.
func declinedAddr(requested [][]byte, client netip.Addr) netip.Addr {
	for _, value := range requested {
		if len(value) >= 4 {
			return addrFromBytes(value[:4])
		}
	}
	if client.IsUnspecified() {
		return netip.Addr{}
	}
	return client
}

// payloadToServer returns all that follows the UDP header of a datagram to a DHCP server, or nil for another frame. Like a
// server with a raw socket, it ignores the lengths in the headers. The port's filter passes no other IPv4 than UDP.
func payloadToServer(frame []byte) []byte {
	if len(frame) <= ether.HeaderLen || ether.Type(frame) != ether.TypeIPv4 {
		return nil
	}
	udp := ether.HeaderLen + int(frame[ether.HeaderLen]&0x0f)*4
	if len(frame) < udp+ether.UDPHeaderLen || binary.BigEndian.Uint16(frame[udp+2:]) != dhcpv4.ServerPort {
		return nil
	}
	return frame[udp+ether.UDPHeaderLen:]
}

// possibleValues returns each value that a server could read for an option in a message. None is empty.
func possibleValues(payload []byte, code dhcpv4.OptionCode) [][]byte {
	const sname, file, cookie, options = 44, 108, 236, 240
	if len(payload) < options {
		return nil
	}
	return slices.Concat(optionValues(payload[options:], code), optionValues(payload[file:cookie], code), optionValues(payload[sname:file], code))
}

// optionValues returns each value that an option has in a field, up to the first broken option. None is empty.
func optionValues(field []byte, code dhcpv4.OptionCode) [][]byte {
	var values [][]byte
	for len(field) >= 2 && field[0] != dhcpv4.OptionEnd.Code() {
		if field[0] == dhcpv4.OptionPad.Code() {
			field = field[1:]
			continue
		}
		end := 2 + int(field[1])
		if end > len(field) {
			break
		}
		if field[0] == code.Code() && end > 2 {
			values = append(values, field[2:end])
		}
		field = field[end:]
	}
	return values
}
