// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"bytes"
	"context"
	"errors"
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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// A switch with DHCP snooping may drop a request whose chaddr is not the frame's source, and it binds an address to the port on
// which it has seen the request. So the node sometimes has to ask through the guest's own port.

// longestReprieve is how long after the expiry a guest keeps its address because it may be migrating.
// The VM's owner can feign a migration.
const longestReprieve = time.Hour

var errMayBeMigrating = errors.New("the guest may be migrating to another node")

// RenewLease asks from the node's port, and then through the guest's if no server has answered.
func (g *Tracker) RenewLease(ctx context.Context, a state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	lease, silence := g.leases.RenewForGuest(ctx, a, r, nil)
	if !errors.Is(silence, rawlink.ErrNoAnswer) || !canAskAsGuest(a) {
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
		if g.prober.AskPairing(r.In(ctx), a, r.MAC, r.Lease.Addr) == probe.Unknown && mayBeMigrating() {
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
	found := g.prober.AskForRivalUnheard(ctx, a, mac, addr)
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
