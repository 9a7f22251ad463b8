// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// A leased address has the lease's remaining time as its lifetime, so that the kernel removes it even if no daemon runs.

// EndOf returns when a lease ends by the clock of this process, given the time of the lease's own clock. It returns the zero Time
// for an infinite lease, a static address, and a lease of the CNI dhcp plugin, whose renewals the node doesn't see.
func EndOf(lease dhcp.Lease, now time.Time) time.Time {
	if lease.Expires.IsZero() {
		return time.Time{}
	}
	return time.Now().Add(lease.Expires.Sub(now))
}

// SetLifetime makes a leased address of either family last until end. It leaves a missing address alone, since that has to come
// back together with its routes.
func SetLifetime(a state.Attachment, addr netip.Prefix, end time.Time) error {
	return withLink(a, func(p *Netns, link netlink.Link) error {
		addrs, err := p.AddrList(link, nl.GetIPFamily(addr.Addr().AsSlice()))
		if err != nil {
			return fmt.Errorf("addresses of interface %s: %w", a.IfName, err)
		}
		i := slices.IndexFunc(addrs, func(listed netlink.Addr) bool {
			found, _ := netdev.PrefixFrom(*listed.IPNet)
			return found == addr
		})
		if i < 0 || ifconfig.EndsAt(addrs[i], end) {
			return nil
		}
		if addr.Addr().Is4() && addrs[i].Flags&unix.IFA_F_PERMANENT != 0 { // An older daemon may have attached the pod.
			if err := p.promoteSecondaries(link); err != nil {
				return err
			}
		}
		return p.setAddr(link, addr, end)
	})
}

// SaveRoutes stores the routes that the kernel removes when a lease's address expires. save stores the attachment's Snapshot.
func SaveRoutes(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) error {
	return withLink(a, func(p *Netns, link netlink.Link) error {
		routes, _, err := p.RoutesFor(a, lease)
		if err != nil {
			return err
		}
		return p.leasedInterface(a, link, end, save).SaveRoutes(leaseSettings(a, lease, routes))
	})
}

// withLink calls do with an attachment's interface in the pod. It is no error if that is gone.
func withLink(a state.Attachment, do func(*Netns, netlink.Link) error) error {
	return WithNetns(a, func(p *Netns) error {
		link, err := netdev.FindLink(p.LinkByName, a.IfName)
		if link == nil || err != nil {
			return err
		}
		return do(p, link)
	})
}

// setAddr puts an address on an interface until end, or for good if that is the zero Time. An IPv6 address is usable at once,
// since the DHCP client has checked that it is free.
func (p *Netns) setAddr(link netlink.Link, addr netip.Prefix, end time.Time) error {
	wanted := ifconfig.AddrUntil(addr, end)
	if addr.Addr().Is6() {
		wanted.Flags = unix.IFA_F_NODAD
	}
	if err := p.AddrReplace(link, wanted); err != nil {
		return fmt.Errorf("set address %s on %s: %w", addr, link.Attrs().Name, err)
	}
	return nil
}

// These constants locate the setting promote_secondaries in an interface's netlink attributes (linux/if_link.h and linux/ip.h).
const (
	linkInetConf           = 1  // IFLA_INET_CONF
	confPromoteSecondaries = 20 // IPV4_DEVCONF_PROMOTE_SECONDARIES
)

// promoteSecondaries keeps the kernel from removing the other addresses of the subnet, such as virtual IPs, when the leased one
// expires. It uses netlink, because the sysctls may be read-only in the daemon's container.
func (p *Netns) promoteSecondaries(link netlink.Link) error {
	message := nl.NewIfInfomsg(unix.AF_UNSPEC)
	message.Index = int32(link.Attrs().Index)
	families := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	families.AddRtAttr(unix.AF_INET, nil).AddRtAttr(linkInetConf, nil).AddRtAttr(confPromoteSecondaries, nl.Uint32Attr(1))
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	request.AddData(message)
	request.AddData(families)
	err := p.Do(func(ns.NetNS) error {
		_, err := request.Execute(unix.NETLINK_ROUTE, 0)
		return err
	})
	if err != nil {
		return fmt.Errorf("set promote_secondaries on %s: %w", link.Attrs().Name, err)
	}
	return nil
}
