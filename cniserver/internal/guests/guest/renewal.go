// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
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
			return g.startWithTimeout(p, dhcp.GuestCheckTimeout, func(ctx context.Context, a state.Attachment) {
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
	return guestlease.Checker{Asker: g.runner, AskGuest: g.askGuest, Waiting: g.waitingClients, Attachments: g.attachments, Servers: g.servers, Now: g.now, Log: g.log}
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
	if !s.Renewal.Released || !guestlease.StandingOf(g.keeper.Now(), s).IsTaken() {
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

// A switch with DHCP snooping may drop a request whose chaddr is not the frame's source, and it binds an address to the port on
// which it has seen the request. So the node sometimes has to ask through the guest's own port.

// longestReprieve is how long after the expiry a guest keeps its address because it may be migrating.
// The VM's owner can feign a migration.
const longestReprieve = time.Hour

var errMayBeMigrating = errors.New("the guest may be migrating to another node")

// RenewLease asks from the node's port, and then through the guest's if no server has answered, unless it is to send one frame.
func (g *Tracker) RenewLease(ctx context.Context, a state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	lease, silence := g.leases.RenewForGuest(ctx, a, r, nil)
	if !errors.Is(silence, rawlink.ErrNoAnswer) || !canAskAsGuest(a) || r.Regain == dhcp.RegainByRequestOnly {
		return lease, silence
	}
	// If the address depends on this attempt, it has to allow for a server that ignores the renewal of a forgotten lease.
	first := leases.GuestRequest{MAC: r.MAC, Lease: r.Lease, Decisive: r.Decisive, OnRefusal: r.OnRefusal}
	if r.Decisive {
		first.Regain = dhcp.RegainByRequest
	}
	lease, err := g.renewAsGuest(framebudget.Once(ctx), a, first)
	switch {
	case errors.Is(err, dhcp.ErrRefused):
		return g.renewAsGuest(ctx, a, r)
	case err == nil, r.Decisive && g.keeper.Now().Sub(r.Lease.Expires) < longestReprieve:
		return lease, err
	}
	return dhcp.Lease{}, silence
}

// canAskAsGuest reports whether a request through a guest's port reaches a physical switch.
func canAskAsGuest(a state.Attachment) bool {
	return !a.HasVF() && !a.OVNAnswersGuest() && !a.Segment().IsRouted()
}

// renewAsGuest asks through a guest's port. Each frame draws the guest's traffic to this node, so the guest has to answer ARP right
// before it. One that doesn't may be paused, or may just have left.
func (g *Tracker) renewAsGuest(ctx context.Context, a state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	link, err := links.AsAttachedWorkload(g.links, a)
	if err != nil {
		return dhcp.Lease{}, err
	}
	defer link.Close()
	mayBeMigrating := sync.OnceValue(func() bool { return g.pods.MayBeMigrating(ctx, a) })
	link.BeforeSend(func(frame []byte) ([]byte, error) {
		hasReplied := r.Lease.Addr.IsValid() && g.prober.AskPairing(r.In(ctx), a, r.MAC, r.Lease.Addr) != probe.Unknown
		if !hasReplied && mayBeMigrating() {
			return nil, errMayBeMigrating
		}
		return ether.OnBehalf.AddTo(frame), nil
	})
	return g.leases.RenewForGuest(ctx, a, r, (*dhcp.Link)(link))
}

// moveBinding renews the lease of a guest or station that has migrated here, unless its announcement is confirmed soon. A switch
// that inspects ARP drops the announcement until it has seen that. A NAK ends nothing.
func (g *Tracker) moveBinding(ctx context.Context, a state.Attachment, mac net.HardwareAddr, confirmed <-chan struct{}) {
	const patience = 500 * time.Millisecond
	select {
	case <-confirmed:
		return
	case <-time.After(patience):
	}
	client := mac.String()
	if client == a.MAC {
		client = ownClient
	}
	_ = g.ports.renewEarly(framebudget.Once(ctx), a.Key(), client, g.renewAsGuest) // The announcement reports a failure.
}

// IsGuestGone reports whether a guest has stopped, or has migrated to another pod.
func (g *Tracker) IsGuestGone(a state.Attachment) bool {
	return a.State == state.Leaving || g.attachments.IsReplaced(a) || !a.HasVF() && errors.Is(g.links.CheckGuestAttached(a), podif.ErrNoGuest)
}

// MayHaveMigrated reports whether a guest that doesn't answer may be using a lease in another pod.
func (g *Tracker) MayHaveMigrated(ctx context.Context, a state.Attachment, lease dhcp.Lease) bool {
	return (lease.Expires.IsZero() || g.keeper.Now().Sub(lease.Expires) < longestReprieve) && g.pods.MayBeMigrating(ctx, a)
}

// AskServerAsStranger asks a server as a client that it doesn't know.
func (g *Tracker) AskServerAsStranger(ctx context.Context, a state.Attachment, server netip.Addr, repetitions int) probe.Answer {
	return g.prober.AskServer(ctx, a, server, repetitions)
}

// FindOtherHost looks for a host outside the VM that has the address of its client with a MAC address.
func (g *Tracker) FindOtherHost(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr netip.Addr) probe.Presence {
	found := g.prober.AskForRivalOnUplinks(ctx, a, mac, addr)
	isHost := func(mac net.HardwareAddr) bool { return bytes.Equal(mac, found.Host) }
	isStation := func(s state.Station) bool { return s.Admitted && s.MAC == found.Host.String() }
	// Linux answers for its addresses on all of its interfaces.
	for _, nic := range append(g.attachments.Siblings(a), a) {
		if isHost(nic.HardwareAddr()) || slices.ContainsFunc(nic.VirtualMACs(), isHost) || slices.ContainsFunc(nic.Stations, isStation) {
			return probe.Presence{Answer: probe.No}
		}
	}
	return found
}
