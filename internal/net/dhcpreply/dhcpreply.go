// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcpreply lets the caller of package dhcp see every reply to its DHCPv4 requests, also those that an exchange discards.
// As with net/http/httptrace, the observers travel in the context.
package dhcpreply

import (
	"context"
	"net/netip"
)

// These are the keys under which dhcp.SilenceError counts the messages that are not known to be replies to the client's request.
const (
	Malformed             = "malformed"
	NotFromServer         = "not from a server"
	ForAnotherClient      = "for another client"
	ForAnotherTransaction = "for another transaction"
)

// These are the keys for the replies to the client's own request that a server has got wrong. Others, such as a second offer, are harmless.
const (
	WithoutServerIdentifier = "without server identifier"
	WithoutLeaseTime        = "without lease time"
	WithNoHostAddress       = "with an address that no host can have"
	WithSubnetAddress       = "with the network or broadcast address of the subnet"
)

// IsDefect reports whether a key of dhcp.SilenceError.Discarded is one of those.
func IsDefect(key string) bool {
	return key == WithoutServerIdentifier || key == WithoutLeaseTime || key == WithNoHostAddress || key == WithSubnetAddress
}

// Reply is a server's OFFER, ACK or NAK.
type Reply struct {
	Server netip.Addr
	// Addr is the offered or granted address. It is the zero Addr for a NAK.
	Addr netip.Addr
	// AnswersUnicast says that the request went directly to the server, and so did not need a relay.
	AnswersUnicast bool
}

type observerKey struct{}

// Observe returns a context whose exchanges call observe, in addition to the observers of ctx.
func Observe(ctx context.Context, observe func(Reply)) context.Context {
	return context.WithValue(ctx, observerKey{}, func(r Reply) {
		Report(ctx, r)
		observe(r)
	})
}

// Report passes a reply to the observers of a context.
func Report(ctx context.Context, r Reply) {
	if observe, ok := ctx.Value(observerKey{}).(func(Reply)); ok {
		observe(r)
	}
}

// OnRefusal says what the renewal of an address in use does after the server has refused all REQUESTs for it.
type OnRefusal int

const (
	// Insist sends a DISCOVER for the address. If ISC dhcpd has reserved another one, it then frees the lease and deletes its DNS name.
	Insist OnRefusal = iota
	// AskForOffer sends a DISCOVER for any address.
	AskForOffer
	// GiveUp sends no DISCOVER. dnsmasq may answer one only after a ping, and serves nobody else for those three seconds.
	GiveUp
)

type refusalKey struct{}

// In returns a context whose renewals act in this way.
func (r OnRefusal) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, refusalKey{}, r)
}

// OnRefusalOf returns the setting of a context. The default is Insist.
func OnRefusalOf(ctx context.Context) OnRefusal {
	r, _ := ctx.Value(refusalKey{}).(OnRefusal)
	return r
}
