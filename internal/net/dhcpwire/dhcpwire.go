// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcpwire has what our DHCP client and the node's filters must agree on: the default identifiers, and the layout of a DHCPv4 message.
//
// nftables can't search a message's options. So the client puts the message type and its identifier first, where the node's filters
// can tell that a message concerns the sender's own lease.
package dhcpwire

import (
	"bytes"
	"maps"
	"net"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

const (
	// optionsOffset is where the options begin in a message, after the magic cookie.
	optionsOffset = 240
	// shortestMessage is the length to which a message is padded for BOOTP relay agents (RFC 1542, 2.1).
	shortestMessage = 300
)

// DefaultClientID returns the identifier of a DHCPv4 client that has not configured one (RFC 2132, 9.14).
func DefaultClientID(mac net.HardwareAddr) []byte { return append([]byte{1}, mac...) }

// DefaultDUID returns the identifier of a DHCPv6 client that has not configured one (DUID-LL, RFC 8415, 11.4). A pod that is
// recreated with the same hardware address gets the same DUID.
func DefaultDUID(mac net.HardwareAddr) []byte { return append([]byte{0, 3, 0, 1}, mac...) }

// Encode returns a message whose first options are its type and, if it has one, its client identifier.
func Encode(m *dhcpv4.DHCPv4) []byte {
	rest := *m
	rest.Options = maps.Clone(m.Options)
	first := dhcpv4.Options{}
	for _, option := range []dhcpv4.OptionCode{dhcpv4.OptionDHCPMessageType, dhcpv4.OptionClientIdentifier} {
		if value, ok := rest.Options[option.Code()]; ok {
			first[option.Code()] = value
			delete(rest.Options, option.Code())
		}
	}
	encoded := slices.Insert(rest.ToBytes(), optionsOffset, first.ToBytes()...) // The library sorts options by their codes.
	return encoded[:max(shortestMessage, len(bytes.TrimRight(encoded, "\x00")))]
}
