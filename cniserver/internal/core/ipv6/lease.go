// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"context"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
		err = netns.AddLeasedAddr(a.IfName, now.Addr)
	}
	if err == nil && old.Addr.IsValid() && old.Addr != now.Addr {
		err = netns.RemoveAddr(a.IfName, old)
	}
	return err
}
