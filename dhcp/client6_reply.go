// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
)

// query6 describes a DHCPv6 message that a client sends, and holds what is needed to recognize the reply.
type query6 struct {
	kind dhcpv6.MessageType
	xid  dhcpv6.TransactionID
	// addr is the address that the message is about, or the zero Addr to ask for any address.
	addr netip.Addr
	// held is true if the client already has addr, and accepts no other address.
	held bool
	// server is the DUID of the server that the message is for, or nil for all servers.
	server []byte
	iaid   [4]byte
	client Config // has its defaults filled in
	// sent is when the message was first sent.
	sent time.Time
	// isRetransmission is true if the exchange has just sent the same query, so that the node's limit on sent frames
	// counts it as a retransmission.
	isRetransmission bool
	// isFirstReplyFinal is true if a negative reply to a CONFIRM can't be outweighed by a later one.
	isFirstReplyFinal bool
	// wait is how long to wait for a reply to each transmission. If it is 0, the wait starts at a second and doubles.
	wait time.Duration
}

func (q query6) newMessage(elapsed time.Duration) *dhcpv6.Message {
	m := &dhcpv6.Message{MessageType: q.kind, TransactionID: q.xid}
	m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionClientID, OptionData: q.client.ClientID})
	if q.server != nil {
		m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionServerID, OptionData: q.server})
	}
	m.AddOption(dhcpv6.OptElapsedTime(min(elapsed, math.MaxUint16*10*time.Millisecond)))
	if q.kind == dhcpv6.MessageTypeInformationRequest {
		m.AddOption(dhcpv6.OptRequestedOption(dhcpv6.OptionDNSRecursiveNameServer, dhcpv6.OptionDomainSearchList,
			dhcpv6.OptionInformationRefreshTime, dhcpv6.OptionInfMaxRT))
		return m
	}
	ia := &dhcpv6.OptIANA{IaId: q.iaid}
	if q.addr.IsValid() {
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: q.addr.AsSlice()})
	}
	m.AddOption(ia)
	if !q.expectsOnlyStatus() {
		m.AddOption(dhcpv6.OptRequestedOption(dhcpv6.OptionDNSRecursiveNameServer, dhcpv6.OptionDomainSearchList))
	}
	return m
}

// expectsOnlyStatus reports whether the reply to the message has only a status, and no lease.
func (q query6) expectsOnlyStatus() bool {
	return q.kind == dhcpv6.MessageTypeConfirm || q.kind == dhcpv6.MessageTypeRelease || q.kind == dhcpv6.MessageTypeDecline
}

// parseReply interprets one received frame. It returns the lease that the frame offers or grants, or else a *rejection,
// a *noBindingError or a discardReason. For an INFORMATION-REQUEST the lease has no address. If the query expects only
// a status, it is the zero Lease.
func (q query6) parseReply(frame []byte) (Lease, error) {
	payload, from, fromHW, ok := dhcpPayload(frame, dhcpv6.DefaultClientPort)
	if !ok {
		return Lease{}, notDHCP
	}
	m, err := decode6(payload)
	if err != nil {
		return Lease{}, discardReason("malformed")
	}
	wanted := dhcpv6.MessageTypeReply
	if q.kind == dhcpv6.MessageTypeSolicit {
		wanted = dhcpv6.MessageTypeAdvertise
	}
	client, server := m.GetOneOption(dhcpv6.OptionClientID), m.GetOneOption(dhcpv6.OptionServerID)
	switch {
	case m.MessageType != wanted:
		return Lease{}, discardReason("of an unexpected type")
	case m.TransactionID != q.xid:
		return Lease{}, discardReason("for another transaction")
	case client == nil || !bytes.Equal(client.ToBytes(), q.client.ClientID):
		return Lease{}, discardReason("for another client")
	case server == nil || len(server.ToBytes()) == 0 || len(server.ToBytes()) > 130: // RFC 8415, 11.1
		return Lease{}, discardReason("without server identifier")
	case q.server != nil && !bytes.Equal(server.ToBytes(), q.server):
		return Lease{}, discardReason("from another server")
	}
	statusError := func(status *dhcpv6.OptStatusCode) error {
		if status == nil || status.StatusCode == iana.StatusSuccess {
			return nil
		}
		switch {
		case q.kind == dhcpv6.MessageTypeSolicit:
			return discardReason("without an address to offer")
		case q.held && status.StatusCode == iana.StatusNoBinding && q.kind != dhcpv6.MessageTypeRequest:
			return &noBindingError{server: bytes.Clone(server.ToBytes())}
		case q.held && status.StatusCode == iana.StatusUnspecFail:
			return discardReason("from a server that has failed") // a server's own failure says nothing about the lease
		case q.kind == dhcpv6.MessageTypeConfirm && status.StatusCode != iana.StatusNotOnLink:
			return discardReason("without saying whether the lease fits the link")
		}
		return &rejectionError{server: from, text: fmt.Sprintf("%s %s", status.StatusCode, status.StatusMessage)}
	}
	if err := statusError(m.Options.Status()); err != nil {
		return Lease{}, err
	}
	if q.expectsOnlyStatus() {
		return Lease{}, nil
	}
	complete := func(lease Lease) Lease {
		lease.Server, lease.ServerHW, lease.ServerID = from, fromHW, bytes.Clone(server.ToBytes())
		var ignored []string
		lease.DNS, lease.Search, ignored = parseDNSOptions6(m)
		lease.Ignored = append(lease.Ignored, ignored...)
		return lease
	}
	if q.kind == dhcpv6.MessageTypeInformationRequest {
		return complete(q.parseInformation(m)), nil
	}
	for _, ia := range m.Options.IANA() {
		if ia.IaId != q.iaid {
			continue
		}
		if err := statusError(ia.Options.Status()); err != nil {
			return Lease{}, err
		}
		lease, err := q.parseLease(ia)
		if err != nil {
			return Lease{}, err
		}
		return complete(lease), nil
	}
	return Lease{}, discardReason("without an address")
}

// serverPreference returns the value of the Preference option in an ADVERTISE, or 0 (RFC 8415, 18.2.1 and 21.8).
func serverPreference(frame []byte) int {
	payload, _, _, _ := dhcpPayload(frame, dhcpv6.DefaultClientPort)
	m, err := decode6(payload)
	if err != nil {
		return 0
	}
	if o := m.GetOneOption(dhcpv6.OptionPreference); o != nil && len(o.ToBytes()) == 1 {
		return int(o.ToBytes()[0])
	}
	return 0
}

// parseLease returns the lease in an IA_NA. Its address is the first usable one or, in a renewal, the one that the
// client has.
func (q query6) parseLease(ia *dhcpv6.OptIANA) (Lease, error) {
	for _, option := range ia.Options.Addresses() {
		addr, ok := netip.AddrFromSlice(option.IPv6Addr)
		if !ok || !isHost6(addr) || option.ValidLifetime == 0 || q.held && addr != q.addr {
			continue
		}
		lease := Lease{
			Addr: netip.PrefixFrom(addr, 128), HardwareAddr: q.client.HardwareAddr, ClientID: q.client.ClientID,
			Acquired: q.sent.Round(0).UTC(),
		}
		if option.ValidLifetime != math.MaxUint32*time.Second { // infinity, RFC 8415, 7.7
			preferred := min(option.PreferredLifetime, option.ValidLifetime)
			lease.setTimes(option.ValidLifetime, cmp.Or(ia.T1, preferred/2), cmp.Or(ia.T2, preferred/5*4)) // RFC 8415, 21.4
		}
		return lease, nil
	}
	if q.held {
		return Lease{}, &rejectionError{text: q.addr.String() + " was not renewed"}
	}
	return Lease{}, discardReason("without a usable address")
}

// isHost6 reports whether a is a global unicast IPv6 address, and so can be leased to a host.
func isHost6(a netip.Addr) bool {
	return a.Is6() && !a.Is4In6() && a.IsGlobalUnicast()
}

// decode6 decodes a DHCPv6 message. It parses only the options that decide about the lease, and leaves the others as
// bytes: the library rejects a whole message for any option that it can't parse.
func decode6(payload []byte) (*dhcpv6.Message, error) {
	const headerLen = 4
	m, err := dhcpv6.MessageFromBytes(payload[:min(len(payload), headerLen)])
	if err != nil {
		return nil, err
	}
	err = m.Options.FromBytesWithParser(payload[headerLen:], func(code dhcpv6.OptionCode, value []byte) (dhcpv6.Option, error) {
		if code == dhcpv6.OptionIANA || code == dhcpv6.OptionStatusCode {
			return dhcpv6.ParseOption(code, value)
		}
		return &dhcpv6.OptionGeneric{OptionCode: code, OptionData: value}, nil
	})
	return m, err
}

// optionValue6 returns the value of a message's first option with a code, or nil if there is none.
func optionValue6(m *dhcpv6.Message, code dhcpv6.OptionCode) []byte {
	if o := m.GetOneOption(code); o != nil {
		return o.ToBytes()
	}
	return nil
}

// parseDNSOptions6 returns the valid DNS servers and search domains in a message, and describes what is not valid.
func parseDNSOptions6(m *dhcpv6.Message) (servers []netip.Addr, search, ignored []string) {
	value := optionValue6(m, dhcpv6.OptionDNSRecursiveNameServer)
	for b := range slices.Chunk(value, net.IPv6len) {
		if a, _ := netip.AddrFromSlice(b); a.Is6() && !a.IsUnspecified() && !a.IsMulticast() {
			servers = append(servers, a)
		}
	}
	if len(servers)*net.IPv6len != len(value) {
		ignored = append(ignored, describeBadOption(int(dhcpv6.OptionDNSRecursiveNameServer), value, invalidAddress))
	}
	value = optionValue6(m, dhcpv6.OptionDomainSearchList)
	search, complete := parseSearchList(value)
	if !complete {
		ignored = append(ignored, describeBadOption(int(dhcpv6.OptionDomainSearchList), value, invalidName))
	}
	return servers, search, ignored
}
