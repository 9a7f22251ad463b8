// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// A switch with DHCP snooping may drop a request whose chaddr is not the frame's source, and it binds an address to the port on
// which it has seen the request. So the node sometimes has to ask through the guest's own port.

// longestReprieve is how long after the expiry an ignored guest keeps its address because the node can't ask through its port.
// The VM's owner can feign a migration.
const longestReprieve = time.Hour

var errMayBeMigrating = errors.New("the guest may be migrating to another node")

// renewLease asks from the node's port, and then through the guest's if no server has answered.
func (g *Tracker) renewLease(ctx context.Context, a state.Attachment, r leases.GuestRequest) (dhcp.Lease, error) {
	lease, silence := g.leases.RenewForGuest(ctx, a, r, nil)
	if !errors.Is(silence, rawlink.ErrNoAnswer) || !canAskAsGuest(a) {
		return lease, silence
	}
	// If the address depends on this attempt, it has to allow for a server that ignores the renewal of a forgotten lease.
	isDecisive := framebudget.From(ctx).IsPersistent()
	first := leases.GuestRequest{MAC: r.MAC, Lease: r.Lease}
	if isDecisive {
		first.Regain = dhcp.RegainByRequest
	}
	lease, err := g.renewAsGuest(framebudget.Once(ctx), a, first)
	switch {
	case errors.Is(err, dhcp.ErrRefused):
		return g.renewAsGuest(ctx, a, r)
	case err == nil, isDecisive && g.keeper.Now().Sub(r.Lease.Expires) < longestReprieve:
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
		if g.prober.AskPairing(ctx, a, r.MAC, r.Lease.Addr) == probe.Unknown && mayBeMigrating() {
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
