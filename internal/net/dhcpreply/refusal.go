// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpreply

import (
	"context"
)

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
