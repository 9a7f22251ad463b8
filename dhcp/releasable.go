// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"time"
)

// Successors says who may have a lease after the client that got it gives it up.
type Successors struct {
	// Guest says that the lease was discovered for somebody else, who goes on
	// as the same client: see Keeper.Discover.
	Guest bool
	// Awaited says that the lease stays at the server until its client comes back.
	Awaited bool
	// Client says that another client with the same identity has the lease now.
	Client bool
	// Instead is another lease that the same client has got; the zero Lease if there is none.
	Instead Lease
}

// Releasable reports whether to give a lease back by a RELEASE, and not only to
// forget it. Everything that sends a RELEASE asks Releasable first.
func Releasable(now time.Time, lease Lease, by Successors) bool {
	switch {
	case lease.expired(now): // The server has taken it back.
	case !lease.Server.IsValid(): // The server is not known: see Keeper.Resume.
	case by.Guest, by.Awaited, by.Client:
	case by.Instead.Addr.Addr() == lease.Addr.Addr():
	case by.Instead.Server == lease.Server && len(lease.ClientID) > 0 && bytes.Equal(by.Instead.ClientID, lease.ClientID):
		// A server has one lease for a client identifier, so the other lease has replaced this one.
	default:
		return true
	}
	return false
}
