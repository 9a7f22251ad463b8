// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestPrefix is the prefix length of a guest's addresses. Guests don't announce it, but all prefixes that routers
// announce for addresses have this length (RFC 4862, 5.5.3).
const guestPrefix = 64

// Guests holds the IPv6 addresses that guests are seen to use.
type Guests struct {
	attachments *state.Store
	prefixes    *prefixTable
	// scheduleSync schedules a sync of an attachment after a delay.
	scheduleSync func(key string, after time.Duration)
	// onRejected records an address that an attachment's guest can't use because it belongs to another host, and
	// schedules a sync of the attachment.
	onRejected func(key string, addr netip.Addr)

	mu     sync.Mutex
	guests map[string]*guestAddresses // by the attachment's key
}

type guestAddresses struct {
	*watcher.Addresses
	// toProbe lists the addresses for which the daemon has to run duplicate address detection on behalf of the guest.
	toProbe []netip.Addr
	// accepted are those of the guest's addresses that may be published. They stay so if their prefix is no longer advertised.
	accepted []netip.Addr
}

// newGuestAddresses returns the addresses of a guest for which some are published already.
func newGuestAddresses(a state.Attachment, published []netip.Prefix) *guestAddresses {
	own := addrsOf(published)
	return &guestAddresses{Addresses: watcher.NewAddresses(a.HardwareAddr(), state.MaxIPv6, own), accepted: own}
}

// update calls change with the addresses of an attachment's guest. The addresses in the attachment's record are the
// initial value.
func (g *Guests) update(a state.Attachment, change func(*guestAddresses)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	known := g.guests[a.Key()]
	if known == nil {
		known = newGuestAddresses(a, a.IPv6.Addrs)
		g.guests[a.Key()] = known
	}
	change(known)
}

func addrsOf(prefixes []netip.Prefix) (addrs []netip.Addr) {
	for _, p := range prefixes {
		addrs = append(addrs, p.Addr())
	}
	return addrs
}

func withGuestPrefix(addrs []netip.Addr) (prefixes []netip.Prefix) {
	for _, addr := range addrs {
		prefixes = append(prefixes, netip.PrefixFrom(addr, guestPrefix))
	}
	return prefixes
}

// Observe handles an IPv6 observation at the port of a guest that runs here.
func (g *Guests) Observe(o watcher.Observation) {
	a, ok := g.attachments.Get(o.Key)
	if !ok || a.IPv6 == nil || a.State == state.Leaving || isAboutVirtualIP(a, o.Seen) {
		return
	}
	var v watcher.Verdict
	g.update(a, func(known *guestAddresses) {
		v = known.See(o.At, o.Seen)
		if v.Ask.IsValid() && !a.HasVF() { // the node can't send through a virtual function that is passed to the guest
			if len(known.toProbe) < state.MaxIPv6 && !slices.Contains(known.toProbe, v.Ask) {
				known.toProbe = append(known.toProbe, v.Ask)
			}
			v.Look = o.At.Add(v.AskAfter)
		}
	})
	switch {
	case v.Refused.IsValid():
		g.onRejected(o.Key, v.Refused)
	case !v.Look.IsZero():
		g.scheduleSync(o.Key, v.Look.Sub(o.At))
	}
}

// isAboutVirtualIP reports whether an observed frame shows which host has one of the attachment's virtual IPs. That changes
// with each failover. Probing such an address on behalf of the guest would disturb the pod or VM that currently has it.
func isAboutVirtualIP(a state.Attachment, seen watcher.Sighting) bool {
	neighbor, ok := seen.(watcher.Neighbor)
	return ok && a.IsVirtualIP(neighbor.Addr)
}

// InheritAddresses gives a guest that has migrated to an attachment the IPv6 addresses that the pod's annotation lists
// for it.
func (g *Guests) InheritAddresses(a state.Attachment, e podnet.Entry) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.guests[a.Key()] = newGuestAddresses(a, e.IPv6())
}

func (g *Guests) forgetAttachment(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.guests, key)
}

// CurrentAddresses returns the addresses that an attachment's guest has at a time, and schedules the next sync.
func (g *Guests) CurrentAddresses(a state.Attachment, at time.Time) *state.IPv6 {
	var addrs []netip.Addr
	var next time.Time
	now := &state.IPv6{Mode: a.IPv6.Mode}
	coverage := g.prefixes.coverageOf(a)
	g.update(a, func(known *guestAddresses) {
		addrs, next = known.Own(at)
		_, now.Withheld = coverage.split(a, known.accepted, withGuestPrefix(addrs))
		known.accepted = without(addrs, now.Withheld)
	})
	addrs = without(addrs, now.Withheld)
	if static := a.Static.IPv6(); static.IsValid() && !slices.Contains(addrs, static) {
		addrs = append(addrs, static)
		slices.SortFunc(addrs, netip.Addr.Compare)
	}
	now.Addrs = withGuestPrefix(addrs)
	if !next.IsZero() {
		g.scheduleSync(a.Key(), next.Sub(at))
	}
	return now
}

// sendDADProbes runs duplicate address detection for a guest's new addresses, on behalf of the guest. It sends the probes
// through the guest's port, where the watcher treats them as the guest's own. If it fails, an address is forgotten
// until the guest uses it again.
func (g *Guests) sendDADProbes(ctx context.Context, a state.Attachment) error {
	g.mu.Lock()
	known := g.guests[a.Key()]
	if known == nil || len(known.toProbe) == 0 {
		g.mu.Unlock()
		return nil
	}
	addrs := known.toProbe
	known.toProbe = nil
	g.mu.Unlock()
	link, err := podif.OpenPodEnd(a)
	if err != nil {
		return err
	}
	defer link.Close()
	for _, addr := range addrs {
		if err := probe.RepeatDAD(ctx, (*rawlink.Link)(link), a, addr); err != nil {
			return fmt.Errorf("ask whether %s is free: %w", addr, err)
		}
	}
	return nil
}

// syncGuestAddresses updates the attachment's record, Open vSwitch and the pod's annotation with a guest's current IPv6
// addresses.
func (t *Tracker) syncGuestAddresses(ctx context.Context, a state.Attachment) error {
	if a.Watched == nil || a.Watched.Awaited {
		return nil // the guest still runs in another pod, whose node tracks its addresses
	}
	now := t.guests.CurrentAddresses(a, t.leases.Now())
	t.noteWithheld(a, now)
	var err error
	if t.shouldPublish(a, now) {
		err = t.publishAddresses(ctx, a, now)
	}
	return errors.Join(err, t.guests.sendDADProbes(ctx, a))
}
