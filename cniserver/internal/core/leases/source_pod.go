// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// Pods that start together take turns at DHCP. Otherwise their broadcasts queue up in Open vSwitch until the clients
// retransmit, and dnsmasq offers one address to several of them. Each NAK then makes a client wait for the frame
// budget. If the server is slow or silent, 20 exchanges a second still begin.
const (
	exchangesAtOnce     = 4
	longestExchangeTurn = 200 * time.Millisecond
)

// podDHCPSource is the addressSource of state.PodDHCP. The lease keeper talks to the server through the pod's interface.
type podDHCPSource struct{ baseSource }

func (s podDHCPSource) acquire(ctx context.Context, a *state.Add) error {
	cfg, err := ClientConfig(a)
	if err != nil {
		return err
	}
	cfg.Probe = s.m.probe
	cfg.RequiredAddr = a.RequiredAddr
	if !a.Lease.Addr.IsValid() {
		a.Prefer(s.m.readControllerHints(ctx, a).Former)
		cfg.RequestedAddr = a.Preferred
	}
	cfg.Selected = func(offer dhcp.Lease) error { return checkOffer(a, offer) }
	done := s.m.exchanges.Wait(ctx, a.Segment())
	defer done()
	stop, err := s.m.interfaces.CopyDHCPReplies(a.Attachment, s.m.attachments.All())
	if err != nil {
		s.m.log.Debug("can't copy DHCP replies from another port; the client may have to ask again", "pod", a.Namespace+"/"+a.Pod, "err", err)
	} else {
		defer stop()
	}
	a.Lease, err = s.m.keeper.Acquire(ctx, a.Key(), dhcp.Client{Netns: a.Netns, IfName: a.IfName, Config: cfg})
	return err
}

func (s podDHCPSource) current(a state.Attachment) (dhcp.Lease, bool) {
	return s.m.keeper.Lease(a.Key())
}

func (s podDHCPSource) resumeLease(ctx context.Context, a state.Attachment) error {
	addrs, err := podif.Addresses(a)
	if err != nil {
		return err
	}
	published, hostName := s.m.readLeaseFromAnnotation(ctx, a)
	lease, ok := reconstructLease(addrs, published)
	if !ok {
		return fmt.Errorf("neither interface %s nor the annotation has an address", a.IfName)
	}
	cfg, err := clientFromRecord(a, hostName)
	if err != nil {
		return err
	}
	cfg.Probe = s.m.probe
	return s.m.resumeInKeeper(ctx, a, dhcp.Client{Netns: a.Netns, IfName: a.IfName, Config: cfg}, lease)
}

// reconstructLease returns what is known of a lease from the addresses of the pod's interface and from the annotation.
// It prefers the annotation's lease if the interface has that lease's address, or no address at all.
func reconstructLease(addrs []netip.Prefix, published dhcp.Lease) (lease dhcp.Lease, ok bool) {
	switch {
	case published.Addr.IsValid() && (len(addrs) == 0 || slices.Contains(addrs, published.Addr)):
		return published, true
	case len(addrs) > 0:
		return dhcp.Lease{Addr: addrs[0]}, true
	}
	return lease, false
}
