// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

var errGuestSilent = errors.New("the guest doesn't reply on this node")

// presence asks a guest for its own address. The source of a migration can't know in any other way that the guest has just left.
//
// It sends no ARP probes, because a guest that is still checking its address would take one for a conflict (RFC 5227, 2.1.1).
type presence struct {
	link links.Conn
	addr netip.Addr
	// askers are the sender addresses to try. A guest may ignore either.
	askers []netip.Addr
}

func (m *Monitor) openPresence(w workload) (*presence, error) {
	p := &presence{addr: w.source, askers: []netip.Addr{{}}} // IPv6 asks from a link-local address
	if w.source.Is4() {
		p.askers = []netip.Addr{probe.OffLinkSender()}
	}
	if onLink, ok := probe.OnLinkSender(netip.PrefixFrom(w.source, w.prefixLength)); ok && w.source.Is4() {
		p.askers = slices.Insert(p.askers, 0, onLink)
	}
	var err error
	p.link, err = m.cfg.Links.ToGuest(w.HostIfName, rawlink.Options{})
	return p, err
}

// check returns an error unless the guest replies. Its reply goes to the site too, and so is charged to the frame budget.
func (p *presence) check(ctx context.Context) error {
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	for ; len(p.askers) > 0; p.askers = p.askers[1:] {
		silent, err := neigh.FindSilent(ctx, p.link, p.link.HardwareAddr(), p.askers[0], []netip.Addr{p.addr}, neigh.GuestPresence)
		if err != nil || len(silent) == 0 {
			return err
		}
	}
	return errGuestSilent
}

// checkPresence asks a guest once.
func (m *Monitor) checkPresence(ctx context.Context, w workload) error {
	if !w.source.IsValid() {
		return errGuestSilent
	}
	p, err := m.openPresence(w)
	if err != nil {
		return err
	}
	defer p.link.Close()
	return p.check(ctx)
}
