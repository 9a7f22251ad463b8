// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpecho"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
)

// query4 describes a DHCPv4 message that a client sends, and holds what is needed to recognize the reply.
type query4 struct {
	client Config // has its defaults filled in
	xid    dhcpv4.TransactionID
	// isRequest is true if the client has sent a REQUEST and waits for an ACK or NAK. Otherwise it has sent a DISCOVER
	// and waits for an OFFER.
	isRequest bool
	// addr is the address to ask for, or the zero Addr to ask for any address.
	addr netip.Addr
	// requireAddr discards replies that have another address than addr.
	requireAddr bool
	// server is the only server whose answer counts. It is the zero Addr if any
	// server's answer counts: after a DISCOVER, in INIT-REBOOT and in REBINDING.
	server netip.Addr
	// held is the address that the client has and wants to keep. It is the zero Prefix if the client wants a new one.
	held netip.Prefix
	// mayChangeAddr is true if the client accepts another address than held. That is so only when it renews a lease and
	// doesn't check new addresses for conflicts.
	mayChangeAddr bool
	// sent is when the message was first sent.
	sent time.Time
	// isUnicast is true if the message goes only to server.
	isUnicast bool
	// onReply, if set, is called for each reply to the message, from whichever server.
	onReply func(dhcpreply.Reply)
}

// observedBy returns a query that reports its replies to the observers of a context.
func (q query4) observedBy(ctx context.Context) query4 {
	q.onReply = func(r dhcpreply.Reply) { dhcpreply.Report(ctx, r) }
	return q
}

func (q query4) reportReply(server netip.Addr, m *dhcpv4.DHCPv4) {
	if q.onReply == nil || !IsHost(server) {
		return
	}
	reply := dhcpreply.Reply{Server: server, AnswersUnicast: q.isUnicast}
	if addr, _ := netip.AddrFromSlice(m.YourIPAddr); IsHost(addr) && m.MessageType() != dhcpv4.MessageTypeNak {
		reply.Addr = addr
	}
	q.onReply(reply)
}

// discardReason says why a frame is not an answer. It is worded so that a count can precede it: see SilenceError.
type discardReason string

func (d discardReason) Error() string { return string(d) }

// notDHCP is the discardReason for a frame that is no DHCP message, such as an ARP reply.
const notDHCP = discardReason("not a DHCP message")

// rejectionError is a server's negative answer: a DHCPv4 NAK, a DHCPv6 error status, or the grant of an address that the
// client can't accept.
type rejectionError struct {
	server netip.Addr
	text   string
	// offered is the address that the server offers instead. If it is set, there was no NAK, and text is our own.
	offered netip.Addr
}

func (r *rejectionError) Error() string {
	if r.offered.IsValid() {
		return r.text
	}
	if r.text == "" {
		return fmt.Sprintf("NAK from %s", r.server)
	}
	return fmt.Sprintf("NAK from %s: %.100q", r.server, r.text) // the server may send any length
}

// parseReply interprets one received frame. It returns the lease that the frame offers or grants, or else a *rejection
// or a discardReason.
//
// An OFFER has to pass the same checks as an ACK, so that the client requests no lease that it can't use. The client
// accepts the address in an ACK even if it is not the one offered, because that is what the server has recorded. The
// same goes for a renewal: servers should not change the address then, but some do. In INIT-REBOOT, however, an ACK
// with an address other than held counts as a NAK for held. The client has only asked for held to be confirmed (RFC
// 2131, 4.3.2), and a new address must first be on disk as an offer, so that it can be released after a crash.
func (q query4) parseReply(frame []byte) (Lease, error) {
	payload, sender, from, ok := dhcpPayload(frame, dhcpv4.ClientPort)
	if !ok {
		return Lease{}, notDHCP
	}
	m, err := Decode(payload)
	switch {
	case err != nil:
		return Lease{}, discardReason(dhcpreply.Malformed)
	case m.OpCode != dhcpv4.OpcodeBootReply:
		return Lease{}, discardReason(dhcpreply.NotFromServer)
	case !bytes.Equal(m.ClientHWAddr, q.client.HardwareAddr):
		return Lease{}, discardReason(dhcpreply.ForAnotherClient)
	case m.TransactionID != q.xid:
		return Lease{}, discardReason(dhcpreply.ForAnotherTransaction)
	}
	server, ok := ServerID(m)
	if !ok { // RFC 2131, table 3 requires the option, but dhclient accepts replies without it
		server = cmp.Or(q.server, sender)
	}
	q.reportReply(server, m)
	kind := m.MessageType()
	switch {
	case !IsHost(server):
		return Lease{}, discardReason(dhcpreply.WithoutServerIdentifier)
	case !q.isRequest && kind == dhcpv4.MessageTypeOffer:
	case q.server.IsValid() && server != q.server:
		return Lease{}, discardReason("from another server")
	case q.isRequest && kind == dhcpv4.MessageTypeAck:
	case q.isRequest && kind == dhcpv4.MessageTypeNak:
		return Lease{}, &rejectionError{server: server, text: m.Message()}
	default:
		return Lease{}, discardReason(fmt.Sprintf("of unexpected type %s", kind))
	}
	lease, err := q.parseLease(m)
	if err != nil {
		return Lease{}, err
	}
	if q.requireAddr && lease.Addr.Addr() != q.addr {
		return Lease{}, discardReason("with another address than the required one")
	}
	// A pod that sees this client's transaction ID can send an INFORM with it, and choose the address in the answer.
	mayBeChosen := dhcpecho.MayAnswerInform(m) && lease.Addr.Addr() != q.addr
	if mayBeChosen && !q.held.IsValid() {
		return Lease{}, discardReason("that may answer an INFORM")
	}
	mayMove := q.mayChangeAddr && !mayBeChosen && q.client.acceptsAddr(lease.Addr)
	if q.held.IsValid() && lease.Addr.Addr() != q.held.Addr() && !mayMove {
		return Lease{}, &rejectionError{server: server, text: "granted " + lease.Addr.Addr().String() + " instead"}
	}
	lease.Server, lease.ServerHW = server, from
	lease.Ignored = IgnoredOptions(payload)
	return lease, nil
}

// parseLease returns the lease in an OFFER or ACK. It leaves out malformed options. Only an invalid address or lease
// time makes it discard the whole message.
func (q query4) parseLease(m *dhcpv4.DHCPv4) (Lease, error) {
	own, _ := netip.AddrFromSlice(m.YourIPAddr)
	if !IsHost(own) {
		return Lease{}, discardReason(dhcpreply.WithNoHostAddress)
	}
	length, _ := PrefixLength(m.Options, q.held)
	all := uint32(1)<<(32-length) - 1 // the mask of the address's host part
	if host := binary.BigEndian.Uint32(own.AsSlice()) & all; length < 31 && (host == 0 || host == all) {
		return Lease{}, discardReason(dhcpreply.WithSubnetAddress)
	}
	lease := Lease{
		Addr:         netip.PrefixFrom(own, length),
		DNS:          parseHostAddrs(m.Options.Get(dhcpv4.OptionDomainNameServer)),
		NTP:          parseHostAddrs(m.Options.Get(dhcpv4.OptionNTPServers)),
		MTU:          interfaceMTU(m.Options.Get(dhcpv4.OptionInterfaceMTU)),
		HardwareAddr: q.client.HardwareAddr,
		ClientID:     q.client.ClientID,
		HostName:     q.client.HostName,
		Acquired:     q.sent.Round(0).UTC(), // without the monotonic clock, which means nothing to another process
	}
	lease.Domain, lease.Search = parseDomains(m.Options)
	lease.Gateway, lease.Routes, lease.Unusable = parseRoutes(m.Options, own)

	switch period := m.IPAddressLeaseTime(q.client.defaultLeaseTime()); period {
	case 0:
		return Lease{}, discardReason(dhcpreply.WithoutLeaseTime)
	case dhcpv4.MaxLeaseTime: // infinity, RFC 2131, 3.3
	default:
		lease.setTimes(period, m.IPAddressRenewalTime(period/2), m.IPAddressRebindingTime(period/8*7))
		lease.HasTimers = dhcpecho.HasTimers(m)
	}
	return lease, nil
}

// PrefixLength decodes the subnet mask, and returns false if it is malformed. Without a usable mask, it returns the
// prefix length of held, the address that the client has. If the client has none, it returns 32, because address
// classes no longer imply a subnet (RFC 4632). Only the address itself is then on the link, and all traffic goes
// through the gateway, which works.
func PrefixLength(o dhcpv4.Options, held netip.Prefix) (int, bool) {
	b := o.Get(dhcpv4.OptionSubnetMask)
	if n, size := net.IPMask(b).Size(); size == 32 && n >= shortestPrefix {
		return n, true
	}
	if held.IsValid() {
		return held.Bits(), b == nil
	}
	return 32, b == nil
}

// shortestPrefix is the prefix length of the largest subnet that is accepted. No larger
// one was ever assigned, so a shorter prefix would be a default route in disguise.
const shortestPrefix = 8

// ServerID returns the server identifier of a reply, and false if it is missing or not a host's address.
func ServerID(m *dhcpv4.DHCPv4) (netip.Addr, bool) {
	id := parseAddrs(m.Options.Get(dhcpv4.OptionServerIdentifier))
	if len(id) != 1 || !IsHost(id[0]) {
		return netip.Addr{}, false
	}
	return id[0], true
}
