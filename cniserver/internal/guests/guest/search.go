// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
)

// noteGap records that no daemon may have watched the port's clients until now, so that each may have changed its lease.
// An awaited guest may have arrived.
func (p *guestPort) noteGap(now time.Time) {
	p.mayHaveArrived = p.awaited
	for name := range p.clients() {
		p.client(now, name).Search.Open(now)
	}
}

// advanceSearch starts the searches for unseen leases that are due.
func (g *guestPorts) advanceSearch(p *guestPort, now time.Time) (next time.Time) {
	if p.awaited {
		return next
	}
	for name, s := range p.clients() {
		c := p.client(now, name)
		if at := c.Search.Due(*s); !duetime.IsDue(now, at) {
			next = duetime.Earliest(next, at)
			continue
		}
		identity := ""
		if name == ownClient && p.record.Discovered != nil {
			identity = p.record.Discovered.GuestIdentity
		}
		c.Search.Begin(c.MAC, *s, identity, func(attempt *guestlease.Attempt) context.CancelFunc {
			return g.start(p, func(ctx context.Context, a state.Attachment) {
				g.checker().Search(ctx, a, attempt)
				g.finish(p, func(now time.Time) { p.applyRenewal(now, name, c.Search.Finish(now, attempt)) })
			})
		})
	}
	return next
}
