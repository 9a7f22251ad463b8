// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"math"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// AddrUntil returns an address that the kernel removes at end, or never for the zero Time.
func AddrUntil(p netip.Prefix, end time.Time) *netlink.Addr {
	seconds := lifetime(time.Now(), end)
	return &netlink.Addr{IPNet: ipNet(p), ValidLft: seconds, PreferedLft: seconds}
}

// EndsAt reports whether an address that the kernel has listed has the lifetime that AddrUntil would give it.
func EndsAt(listed netlink.Addr, end time.Time) bool {
	return hasLifetime(listed, lifetime(time.Now(), end))
}

// lifetime returns the seconds from now to end, or 0 for an address without an end. It rounds up, so that no address goes before
// its lease, and is at least 1, since the kernel accepts no less.
func lifetime(now, end time.Time) int {
	if end.IsZero() {
		return 0
	}
	return int(min(max(math.Ceil(end.Sub(now).Seconds()), 1), math.MaxInt32))
}

// hasLifetime allows for a second more than a result of lifetime, because the kernel rounds up too.
func hasLifetime(listed netlink.Addr, seconds int) bool {
	if isPermanent := listed.Flags&unix.IFA_F_PERMANENT != 0; isPermanent || seconds == 0 {
		return isPermanent && seconds == 0
	}
	return listed.ValidLft == seconds || listed.ValidLft-1 == seconds
}
