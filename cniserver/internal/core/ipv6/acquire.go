// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// pollInterval is how often an ADD reads the interface's addresses. The kernel needs seconds to configure one.
	pollInterval = 50 * time.Millisecond
	// routerWait is how long a pod with a leased or static address waits for a router advertisement, which provides its
	// routes. It counts from when OVN has installed the port.
	routerWait = 4 * time.Second
	// solicitPause is the time from the start of an ADD to the node's first router solicitation, and between two of them.
	// The pod's kernel sends its own within two seconds, but that is lost unless OVN has installed the port by then, and it
	// doubles the time between further ones (RFC 7559).
	solicitPause = 3 * time.Second
	// leaseWait bounds one attempt to get a DHCPv6 lease. After it, an address from SLAAC is sufficient.
	leaseWait = 8 * time.Second
	// leasePause is the minimum time between the starts of two attempts.
	leasePause = 3 * time.Second
	// slowAddress allows for a lost solicitation, and for one attempt to get a lease in vain.
	slowAddress = solicitPause + leaseWait + time.Second
)

// acquireProgress records how far a pod's ADD has got in obtaining an IPv6 address.
type acquireProgress struct {
	now *state.IPv6
	// router is the zero Addr until a router advertisement has arrived.
	router netip.Addr
	// solicited is when the node last solicited routers, or else when the ADD began.
	solicited time.Time
	// managed and other say whether DHCPv6 provides an address, or only other configuration: see managedAndOtherFlags.
	managed, other bool
	// asked is when the last attempt to get a lease began, and leaseErr is the error of the last attempt that didn't
	// time out.
	asked    time.Time
	leaseErr error
}

// Acquire waits until a plain pod without IPv4 has an IPv6 address that no other host has, and records it. The Tracker
// finds further addresses after the ADD. onSlow is called once if the address takes longer than on a working network.
func (t *Tracker) Acquire(ctx context.Context, a *state.Add, netns *podif.Netns, onSlow func()) error {
	if a.HasIPv4() || a.IsVM() {
		return nil
	}
	p := acquireProgress{solicited: a.Started}
	began := time.Now()
	onSlow = sync.OnceFunc(onSlow)
	for {
		if err := t.tryAcquire(ctx, a.Attachment, netns, &p); err != nil {
			return err
		}
		if len(p.now.Addrs) > 0 && (p.router.IsValid() || time.Since(a.Installed) > routerWait) {
			break
		}
		if time.Since(began) > slowAddress {
			onSlow()
		}
		if backoff.Sleep(ctx, pollInterval) != nil {
			// Remedy: Check the VLAN, and that the NAD's `ipam.ipv6` matches what your routers and DHCPv6 server provide.
			return fmt.Errorf("no IPv6 address on %s from %s: %s: %w", a.IfName, a.Segment(), p.failureReason(), ctx.Err())
		}
	}
	if p.other {
		answer, _ := dhcp.Information(ctx, a.Netns, a.IfName) // on an error the pod starts without DNS, and the Tracker asks again
		p.now.SetDNS(answer)
	}
	a.IPv6 = p.now
	if err := t.attachments.Put(a.Key(), a.Attachment); err != nil {
		return err
	}
	return t.vswitch.WriteRecord(ctx, a.Attachment, netip.Prefix{})
}

// tryAcquire asks for a router and a DHCPv6 lease if the pod lacks them, and reads the IPv6 state of its interface.
func (t *Tracker) tryAcquire(ctx context.Context, a state.Attachment, netns *podif.Netns, p *acquireProgress) error {
	link, err := netns.LinkByName(a.IfName)
	if err != nil {
		return fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	p.router, err = netns.Router(a.IfName)
	if err != nil {
		return err
	}
	if !p.router.IsValid() && time.Since(p.solicited) >= solicitPause {
		p.solicited = time.Now()
		if err := solicitRouters(ctx, a); err != nil && ctx.Err() == nil {
			return fmt.Errorf("solicit routers on %s: %w", a.IfName, err)
		}
	}
	p.managed, p.other, err = managedAndOtherFlags(a, netns, link)
	if err != nil {
		return err
	}
	lease := t.leaseOrStaticAddr(a)
	if p.managed && !lease.Addr.IsValid() && time.Since(p.asked) >= leasePause {
		lease = t.tryDHCPv6Lease(ctx, a, p)
		if lease.Addr.IsValid() {
			if err := netns.AddLeasedAddr(a.IfName, lease.Addr); err != nil {
				return err
			}
			t.pods.WarnIgnoredOptions(ctx, a, dhcp.Lease{}, lease)
		}
	}
	p.now, err = netns.ReadIPv6(a, link, lease.Addr)
	if err != nil {
		return err
	}
	p.now.SetDNS(lease)
	return nil
}

// solicitRouters sends a router solicitation on behalf of a pod. The pod's kernel gets the answer.
func solicitRouters(ctx context.Context, a state.Attachment) error {
	link, err := rawlink.Open(a.Netns, a.IfName, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	return probe.SolicitRouters(ctx, link)
}

// tryDHCPv6Lease returns a new DHCPv6 lease, which the dhcp.Keeper renews from then on, or the zero Lease if the
// attempt fails.
func (t *Tracker) tryDHCPv6Lease(ctx context.Context, a state.Attachment, p *acquireProgress) dhcp.Lease {
	attempt, cancel := context.WithTimeout(ctx, leaseWait)
	defer cancel()
	p.asked = time.Now()
	lease, err := t.keeper6.Acquire(attempt, a.Key(), dhcpv6Client(a))
	if attempt.Err() == nil {
		p.leaseErr = err
	}
	return lease
}

// failureReason says why the pod has no address.
func (p acquireProgress) failureReason() string {
	switch {
	case len(p.now.Duplicates) > 0:
		return fmt.Sprintf("another host has %s, and probably the pod's MAC address", p.now.Duplicates[0])
	case p.leaseErr != nil:
		return p.leaseErr.Error()
	case p.managed:
		return "no DHCPv6 server offers an address"
	case !p.router.IsValid():
		return "no router advertisement has arrived"
	case p.now.Mode == podnet.IPv6Auto:
		return fmt.Sprintf("router %s advertises neither DHCPv6 (the M flag) nor a /64 prefix for SLAAC (the A flag), or another host has the pod's address", p.router)
	}
	return fmt.Sprintf("router %s advertises no /64 prefix for SLAAC (the A flag), or another host has the pod's address", p.router)
}
