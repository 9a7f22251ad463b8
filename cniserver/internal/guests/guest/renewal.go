// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// leaseCheckTimeout allows for two unanswered requests on both ways to the server, and for two tests of it.
	leaseCheckTimeout = 90 * time.Second
	// repeatedReleaseTimeout bounds the RELEASE that a DEL repeats for a guest.
	repeatedReleaseTimeout = 3 * time.Second
	// ownClient stands for the guest itself, in place of a station's MAC address.
	ownClient = ""
)

// clients returns the states of the guest's own lease and of its stations' leases.
func (p *guestPort) clients() map[string]*watcher.State {
	if p.stations == nil {
		return map[string]*watcher.State{ownClient: &p.state}
	}
	clients := p.stations.Leases()
	clients[ownClient] = &p.state
	return clients
}

// client returns the guestlease.Client for a key of clients, which it creates if necessary.
func (p *guestPort) client(now time.Time, name string) *guestlease.Client {
	if p.leaseClients == nil {
		p.leaseClients = map[string]*guestlease.Client{}
	}
	if p.leaseClients[name] == nil {
		p.forgetOldStations(now)
		mac, _ := net.ParseMAC(cmp.Or(name, p.record.MAC)) // Both were checked when they were recorded.
		p.leaseClients[name] = &guestlease.Client{MAC: mac}
	}
	return p.leaseClients[name]
}

// forgetOldStations forgets removed stations. One that gets no lease is removed between its requests, so it is kept for that long,
// unless the guest makes up too many.
func (p *guestPort) forgetOldStations(now time.Time) {
	clients := p.clients()
	isFull := len(p.leaseClients) > 1+2*p.record.MaxStations()
	maps.DeleteFunc(p.leaseClients, func(name string, c *guestlease.Client) bool {
		return clients[name] == nil && (isFull || now.Sub(c.LastRequest()) > leaserules.LongestRequestPause)
	})
}

// updateRenewal makes the plans of the port's clients match their states.
func (p *guestPort) updateRenewal(now time.Time) {
	clients := p.clients()
	for name, c := range p.leaseClients {
		if clients[name] == nil {
			p.leaseClients[name] = c.Remove()
		}
	}
	for name, s := range clients {
		p.client(now, name).Follow(now, s)
	}
}

// onRecordedProblems makes a client's check due while the entry reports its unanswered renewals as a risk. Only a grant ends that
// risk, and the client's own next request can be hours away. The problems' times are by the Keeper's clock.
func (p *guestPort) onRecordedProblems(now time.Time, problems []entryproblem.Problem) {
	isDuplicate := func(found entryproblem.Problem) bool { return found.Reason == podevent.DuplicateAddress }
	p.client(now, ownClient).NoteDuplicate(slices.ContainsFunc(problems, isDuplicate))
	for name, s := range p.clients() {
		p.client(now, name).NoteRisk(now, len(problems) > 0 && p.describeClient(now, name, s).HasRenewalRisk(problems))
	}
}

// advanceRenewal starts the checks of leases that are due.
func (g *guestPorts) advanceRenewal(p *guestPort, now time.Time) (next time.Time) {
	if p.awaited {
		return next
	}
	for name, s := range p.clients() {
		c := p.client(now, name)
		if at := c.Due(*s, g.servers); !duetime.IsDue(now, at) {
			next = duetime.Earliest(next, at)
			continue
		}
		c.Begin(now, *s, p.otherAddresses(), func(check *guestlease.Check) context.CancelFunc {
			return g.startWithTimeout(p, leaseCheckTimeout, func(ctx context.Context, a state.Attachment) {
				result := g.checker().Run(ctx, a, check)
				g.finish(p, func(now time.Time) {
					p.updateRenewal(now)
					p.applyRenewal(now, name, c.Finish(now, p.clients()[name], check, result))
				})
			})
		})
	}
	return next
}

func (g *guestPorts) checker() guestlease.Checker {
	return guestlease.Checker{Asker: g.runner, AskGuest: g.askGuest, Attachments: g.attachments, Servers: g.servers, Now: g.now, Log: g.log}
}

// CheckAnswered is dhcp.KeeperConfig.CheckGuest. It checks the lease of a guest that OVN answers.
func (g *Tracker) CheckAnswered(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) dhcp.Verdict {
	a, ok := g.attachments.Get(key)
	if !ok {
		return dhcp.Verdict{LossCause: "the attachment is gone"}
	}
	withClient := func(change func(*guestlease.Client, time.Time)) {
		g.ports.update(key, func(p *guestPort, now time.Time) { change(p.client(now, ownClient), now) })
	}
	return g.ports.checker().RunAnswered(ctx, a, lease, g.keeper.Renewals(key).Unanswered == 0, renew, withClient)
}

// otherAddresses returns the IPv4 addresses that the guest may have. Some may be the zero Addr.
func (p *guestPort) otherAddresses() []netip.Addr {
	others := []netip.Addr{p.state.Claim.Addr}
	if p.state.Phase == podnet.StateBound {
		others = append(others, p.state.Lease.Addr.Addr())
	}
	for _, adopted := range p.record.Adoption.Addrs() {
		others = append(others, adopted.Addr())
	}
	return others
}

func (p *guestPort) applyRenewal(now time.Time, client string, result watcher.Sighting) {
	switch {
	case result == nil:
	case client == ownClient:
		p.applySighting(now, result)
	default:
		p.stations.FinishRenewal(now, client, result)
	}
}

// repeatRelease releases a lease that the node has got back for a guest which was shutting down. If that fails, it just expires.
func (g *Tracker) repeatRelease(ctx context.Context, a state.Attachment, s watcher.State) {
	if !s.Renewal.Released || !s.Confirmed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, repeatedReleaseTimeout)
	defer cancel()
	a.Watched = &state.GuestPort{Unused: &s.Lease}
	by, err := g.releaser.SuccessorsOf(ctx, a, s.Lease)
	if err == nil && dhcp.Releasable(g.keeper.Now(), s.Lease, by) {
		err = g.releaser.ReleaseFromBridge(ctx, a.Key(), a, s.Lease)
	}
	if err != nil {
		g.log.Warn("can't repeat the RELEASE of a guest that has shut down; its lease will expire", "key", a.Key(), "address", s.Lease.Addr, "err", err)
	}
}
