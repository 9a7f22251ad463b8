// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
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
	a.IPv6, a.AdvertisedPrefixes = p.now, t.prefixes.coverageOf(a.Attachment).advertised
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
	isAdvertisementMissing := !p.router.IsValid() || p.now != nil && len(p.now.Withheld) > 0
	if isAdvertisementMissing && time.Since(p.solicited) >= solicitPause {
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
			if err := t.addLeasedAddr(a, netns, lease); err != nil {
				return err
			}
			t.pods.WarnIgnoredOptions(ctx, a, dhcp.Lease{}, lease)
		}
	}
	p.now, err = t.readCoveredAddresses(a, netns, link, lease.Addr)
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

// acquireLeaseInBackground makes the keeper acquire a DHCPv6 lease in the background and renew it. The keeper then
// calls OnLeaseChange. A pod that is created again is the same DHCP client.
func (t *Tracker) acquireLeaseInBackground(ctx context.Context, a state.Attachment) error {
	return t.keeper6.Seek(ctx, a.Key(), dhcpv6Client(a))
}

func dhcpv6Client(a state.Attachment) dhcp.Client {
	return dhcp.Client{Netns: a.Netns, IfName: a.IfName, Config: dhcp.Config{HardwareAddr: a.HardwareAddr(), IPv6: true}}
}

// restoreLeaseRecord hands a pod's DHCPv6 lease back to the dhcp.Keeper, which renews it, if the Keeper's record on
// disk was lost. The pod keeps the address until a server has answered. The leased address is the only one with a
// prefix length of 128.
func (t *Tracker) restoreLeaseRecord(ctx context.Context, a state.Attachment) error {
	i := slices.IndexFunc(a.IPv6.Addrs, netip.Prefix.IsSingleIP)
	if i < 0 || t.keeper6.Holds(a.Key()) {
		return nil
	}
	return t.keeper6.Resume(ctx, a.Key(), dhcpv6Client(a), dhcp.Lease{Addr: a.IPv6.Addrs[i], DNS: a.IPv6.DNS, Search: a.IPv6.Search})
}

// managedAndOtherFlags returns whether a pod should get an address from DHCPv6 servers, or else only its DNS configuration.
func managedAndOtherFlags(a state.Attachment, netns *podif.Netns, link netlink.Link) (managed, other bool, err error) {
	var flags uint32
	if a.IPv6.Mode == podnet.IPv6Auto {
		flags, err = netns.RouterFlags(link)
	}
	managed = a.IPv6.Mode == podnet.IPv6DHCP || flags&podif.RAManaged != 0
	managed = managed && !a.StaticIPv6().IsValid()
	return managed, !managed && flags&podif.RAOther != 0, err
}

// leaseOrStaticAddr returns a pod's DHCPv6 lease, or the static address that takes its place. It returns the zero Lease
// if the pod has neither.
func (t *Tracker) leaseOrStaticAddr(a state.Attachment) dhcp.Lease {
	if static := a.StaticIPv6(); static.IsValid() {
		return dhcp.Lease{Addr: static}
	}
	lease, _ := t.keeper6.Lease(a.Key())
	return lease
}

// addLeasedAddr puts a lease's address on the pod's interface for the rest of the lease. It does nothing for an expired lease, about
// which a keeper that has just started still asks the servers.
func (t *Tracker) addLeasedAddr(a state.Attachment, netns *podif.Netns, lease dhcp.Lease) error {
	now := t.keeper6.Now()
	if duetime.IsDue(now, lease.Expires) {
		return nil
	}
	return netns.AddLeasedAddr(a.IfName, lease.Addr, podif.EndOf(lease, now))
}

// OnLeaseChange replaces the previous lease's address on the pod's interface with the new lease's. Either can be
// the zero Lease. The pod's annotation is updated later.
func (t *Tracker) OnLeaseChange(ctx context.Context, key string, old, now dhcp.Lease) error {
	a, ok, err := t.attachments.GetLive(key)
	if !ok || err != nil {
		return err
	}
	defer t.scheduleSync(key, ipv6Delay)
	t.pods.WarnIgnoredOptions(ctx, a, old, now)
	flushed := a.IPv6 != nil && !slices.Contains(a.IPv6.Addrs, now.Addr) && !slices.Contains(a.IPv6.Duplicates, now.Addr.Addr())
	if old.Addr == now.Addr && !flushed && !old.Acquired.IsZero() { // otherwise an earlier call may have removed the address
		return nil
	}
	netns, err := podif.OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer netns.Close()
	if now.Addr.IsValid() {
		err = t.addLeasedAddr(a, netns, now)
	}
	if err == nil && old.Addr.IsValid() && old.Addr != now.Addr {
		err = netns.RemoveAddr(a.IfName, old)
	}
	return err
}
