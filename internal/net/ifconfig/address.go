// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

func (i *Interface) listAddrs() ([]netlink.Addr, error) {
	addrs, err := nldump.Retry(func() ([]netlink.Addr, error) { return i.Handle.AddrList(i.Link, netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return addrs, nil
}

func hasAddr(addrs []netlink.Addr, p netip.Prefix) bool {
	return slices.ContainsFunc(addrs, func(a netlink.Addr) bool { return prefixFrom(a.IPNet) == p })
}

// siblings returns the other addresses in the subnets of old and now, including those that an interrupted change has removed.
func siblings(addrs []netlink.Addr, saved []netip.Prefix, old, now netip.Prefix) []netip.Prefix {
	all := slices.Clone(saved)
	for _, a := range addrs {
		p := prefixFrom(a.IPNet)
		inSubnet := p.Masked() == old.Masked() || p.Masked() == now.Masked()
		if inSubnet && p != old && p != now && !slices.Contains(saved, p) {
			all = append(all, p)
		}
	}
	return all
}

// replaceAddr adds the address now and then removes old; either may be the zero Prefix. addrs are the present
// addresses. now becomes the primary address of its subnet, which the kernel prefers as a source.
func (i *Interface) replaceAddr(addrs []netlink.Addr, siblings []netip.Prefix, old, now netip.Prefix) error {
	if err := i.addAddr(now); err != nil {
		return err
	}
	var err error
	if old.IsValid() && old != now {
		err = i.removeAddr(old)
	}
	isPrimary := hasAddr(addrs, now) && findAddr(addrs, now).Flags&unix.IFA_F_SECONDARY == 0
	for _, p := range siblings {
		if !isPrimary && p.Masked() == now.Masked() {
			err = errors.Join(err, i.removeAddr(p))
		}
	}
	// Without promote_secondaries, a primary address takes the others of its subnet with it.
	err = errors.Join(err, i.addAddr(now))
	for _, p := range siblings {
		a := findAddr(addrs, p)
		if a.Broadcast == nil {
			a.Broadcast = netip.IPv4Unspecified().AsSlice() // or netlink would compute one
		}
		if failed := i.Handle.AddrAdd(i.Link, &a); failed != nil && !errors.Is(failed, unix.EEXIST) {
			err = errors.Join(err, fmt.Errorf("restore address %s: %w", p, failed))
		}
	}
	return err
}

// findAddr returns p with the attributes that it has in addrs, if any.
func findAddr(addrs []netlink.Addr, p netip.Prefix) netlink.Addr {
	for _, a := range addrs {
		if prefixFrom(a.IPNet) == p {
			return a
		}
	}
	return netlink.Addr{IPNet: ipNet(p)}
}

func (i *Interface) addAddr(p netip.Prefix) error {
	if !p.IsValid() {
		return nil
	}
	return SetAddr(i.Handle, i.Link, p, i.End)
}

func (i *Interface) removeAddr(p netip.Prefix) error {
	if err := i.Handle.AddrDel(i.Link, &netlink.Addr{IPNet: ipNet(p)}); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove address %s: %w", p, err)
	}
	return nil
}

func addrFrom(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip.To4())
	return addr
}

func prefixFrom(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(addrFrom(n.IP), bits)
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
