// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Returned says that a guest doesn't use the address of its latest ACK, but still that of the lease before. The ACK may have gone to
// a program that only tests the server.
type Returned struct {
	watcher.Ack
	renewal watcher.Renewal
}

// FormerLease returns the event that undoes a port's move from one lease in force to another. It returns the zero value
// if seen has changed the address in any other way.
func FormerLease(now time.Time, old, next watcher.State, seen watcher.Sighting) (former Returned) {
	if StandingOf(now, old) != standing.InForce || isLearned(old.Lease) || !next.Lease.Addr.IsValid() {
		return Returned{}
	}
	former.Lease = old.Lease
	switch seen.(type) {
	case Returned:
		former.renewal = old.Renewal
	case watcher.Ack, watcher.UnprovenAck:
		if !old.Lease.Expires.IsZero() {
			former.Lease.Expires = duetime.Latest(old.Lease.Expires, old.Renewal.GivenUntil)
		}
		refusal := podnet.Refusal{Server: next.Lease.Server, Offered: next.Lease.Addr.Addr()}
		former.renewal = watcher.Renewal{Ended: true, Why: watcher.EndedByRefusal, Refusal: refusal}
	default:
		return Returned{}
	}
	return former
}
