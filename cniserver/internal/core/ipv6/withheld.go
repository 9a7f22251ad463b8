// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// readCoveredAddresses is Netns.ReadIPv6 without the addresses that the pod may not have. leased is its DHCPv6 or static address.
func (t *Tracker) readCoveredAddresses(a state.Attachment, netns *podif.Netns, link netlink.Link, leased netip.Prefix) (*state.IPv6, error) {
	now, err := netns.ReadIPv6(a, link, leased)
	if err != nil {
		return nil, err
	}
	c := t.prefixes.coverageOf(a)
	c.leased = append(c.leased, leased)
	now.Addrs, now.Withheld = c.split(a, addrsOf(a.IPv6.Addrs), now.Addrs)
	return now, nil
}

// followPrefixes returns an attachment with the prefixes that are advertised now, and records them for its filters. It schedules
// another sync if the rate limit delays this.
func (t *Tracker) followPrefixes(a state.Attachment) state.Attachment {
	advertised := t.prefixes.coverageOf(a).advertised
	if slices.Equal(advertised, a.AdvertisedPrefixes) {
		return a
	}
	t.mu.Lock()
	limit := t.podStateOf(a.Key()).prefixChanges
	t.mu.Unlock()
	// A withdrawal waits until the limit is unused. So a host that toggles a prefix leaves room for a router's new one.
	hasNew := len(without(advertised, a.AdvertisedPrefixes)) > 0
	if !hasNew && limit.Tokens() < changesAtOnce || !limit.Allow() {
		t.scheduleSync(a.Key(), changeInterval)
		return a
	}
	a.AdvertisedPrefixes = advertised
	t.saveAttachment(a)
	return a
}

// noteWithheld records the addresses that a sync has withheld. It makes solicitPrefixes due if the node may have missed an
// advertisement: for each new such address, and once for a segment on which workloads have addresses, but no prefix is known.
func (t *Tracker) noteWithheld(a state.Attachment, now *state.IPv6) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.podStateOf(a.Key())
	n.withheld = now.Withheld
	n.refused = slices.DeleteFunc(n.refused, func(addr netip.Addr) bool { return !slices.Contains(n.withheld, addr) })
	isUnknown := len(a.AdvertisedPrefixes) == 0 && !t.solicited[a.Segment()] && slices.ContainsFunc(addrsOf(now.Addrs), netip.Addr.IsGlobalUnicast)
	if isUnknown {
		t.solicited[a.Segment()] = true
	}
	if isUnknown || len(n.withheld) > len(n.refused) {
		t.reconciler.Schedule(checkPrefixes, a.Key(), 0)
	}
}

// solicitPrefixes asks the network about the new addresses that are withheld, and then reports those that nothing covers.
func (t *Tracker) solicitPrefixes(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	var addrs []netip.Addr
	isAllowed := false
	if !t.withPodState(a.Key(), func(n *podState) { addrs, isAllowed = without(n.withheld, n.refused), n.solicitations.Allow() }) {
		return reconcile.Done, nil
	}
	if !isAllowed {
		return changeInterval, nil
	}
	if err := t.askNetwork(ctx, a, addrs); err != nil {
		return reconcile.Done, err
	}
	addrs = t.uncovered(a, addrs)
	isAttached := t.withPodState(a.Key(), func(n *podState) {
		addrs = slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return !slices.Contains(n.withheld, addr) })
		n.refused = append(n.refused, addrs...)
	})
	if isAttached && len(addrs) > 0 {
		t.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.IPv6AddressRefused, fmt.Sprintf(
			"network %s: the node doesn't accept %s: it has seen no router advertisement, DHCPv6 lease or NetworkGrant that covers it; "+
				"if the address is correct, have a router advertise its prefix, or %s",
			a.Network, strings.Join(podnet.Texts(addrs), " or "), describeGrant(a)))
	}
	return reconcile.Done, nil
}

// describeGrant says how a NetworkGrant comes to cover an attachment's address. A range alone doesn't.
func describeGrant(a state.Attachment) string {
	if a.IsVM() {
		return "grant the namespace a range with the address in a NetworkGrant with adoption.enabled (docs/guides/import-vms.md#open-a-whole-range)"
	}
	return "recreate the pod with it as a static address from a granted range (docs/guides/static-addresses.md#ipv6-and-several-interfaces)"
}

func (t *Tracker) uncovered(a state.Attachment, addrs []netip.Addr) []netip.Addr {
	_, withheld := t.prefixes.coverageOf(a).split(a, nil, withGuestPrefix(addrs))
	return withheld
}

// askNetwork solicits routers through an attachment's port, whose socket gets their answers like any other advertisement. It then asks the
// DHCPv6 servers about a guest's addresses that are still not covered. A restarted guest only confirms its lease, and the reply to that has
// no address. Nothing is sent if the node can't send there, or if that would draw the traffic of a guest that has migrated away.
func (t *Tracker) askNetwork(ctx context.Context, a state.Attachment, addrs []netip.Addr) error {
	if a.IsVM() && (a.HasVF() || podif.CheckGuestAttached(a) != nil) {
		return nil
	}
	link, _, err := podif.OpenPodEndWith(a, rawlink.Options{IPv6: true})
	if err != nil {
		return err
	}
	defer link.Close()
	if err := probe.AwaitRouters(ctx, link, a); err != nil {
		return err
	}
	if err := backoff.Sleep(ctx, ipv6Delay); err != nil || !a.IsVM() { // The port's socket may not have been read yet.
		return err
	}
	for _, addr := range t.uncovered(a, addrs) {
		isOnLink, err := dhcp.IsOnLink(a.WithFrameBudget(ctx), (*dhcp.Link)(link), a.HardwareAddr(), addr)
		if errors.Is(err, rawlink.ErrNoAnswer) {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		if isOnLink { // The next sync accepts the address, which then needs no cover any more.
			confirmed := []validPrefix{{netip.PrefixFrom(addr, addr.BitLen()), 2 * changeInterval}}
			t.withPodState(a.Key(), func(*podState) { t.prefixes.noteLeased(a.Key(), time.Now(), confirmed) }) // A DEL may have come meanwhile.
			t.scheduleSync(a.Key(), 0)
		}
	}
	return nil
}
