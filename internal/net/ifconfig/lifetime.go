// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

// A leased address has the lease's remaining time as its lifetime, so that the kernel removes it even if no daemon runs.

// EndOf converts the end of a lease to the clock of this process, given the time of the lease's own clock. The zero Time stays.
func EndOf(now, expires time.Time) time.Time {
	if expires.IsZero() {
		return expires
	}
	return time.Now().Add(expires.Sub(now))
}

const shortestPause, longestPause = 500 * time.Millisecond, 5 * time.Minute

// PauseBetweenSaves returns when to save an interface's routes again, given the times of its lease, which may be zero. The pauses
// grow with the lease's age, since later plugins and init containers change the routes soon after the ADD. They shrink again
// before it ends, because the kernel may remove the address before the daemon does.
func PauseBetweenSaves(now, acquired, expires time.Time) time.Duration {
	if !now.Before(expires) {
		return longestPause
	}
	return max(min(now.Sub(acquired), expires.Sub(now)/2, longestPause), shortestPause)
}

// SetAddr puts an address of either family on an interface until end, or for good if that is the zero Time. An IPv6 address is
// usable at once, since the DHCP client has checked that it is free.
func SetAddr(h *netlink.Handle, link netlink.Link, p netip.Prefix, end time.Time) error {
	seconds := lifetime(time.Now(), end)
	addr := &netlink.Addr{IPNet: ipNet(p), ValidLft: seconds, PreferedLft: seconds}
	if p.Addr().Is6() {
		addr.Flags = unix.IFA_F_NODAD
	}
	if err := h.AddrReplace(link, addr); err != nil {
		return fmt.Errorf("set address %s on %s: %w", p, link.Attrs().Name, err)
	}
	return nil
}

// SetLifetime makes an address of either family last until end. It leaves a missing address alone, since that has to come back
// together with its routes. in is the network namespace of h.
func SetLifetime(in netns.NsHandle, h *netlink.Handle, link netlink.Link, p netip.Prefix, end time.Time) error {
	addrs, err := nldump.Retry(func() ([]netlink.Addr, error) { return h.AddrList(link, nl.GetIPFamily(p.Addr().AsSlice())) })
	if err != nil {
		return fmt.Errorf("addresses of interface %s: %w", link.Attrs().Name, err)
	}
	i := slices.IndexFunc(addrs, func(listed netlink.Addr) bool { return listed.IPNet.String() == p.String() })
	if i < 0 || hasLifetime(addrs[i], lifetime(time.Now(), end)) {
		return nil
	}
	if p.Addr().Is4() && addrs[i].Flags&unix.IFA_F_PERMANENT != 0 { // Another plugin or an older daemon has added it.
		if err := PromoteSecondaries(in, link); err != nil {
			return err
		}
	}
	return SetAddr(h, link, p, end)
}

// These constants locate the setting promote_secondaries in an interface's netlink attributes (linux/if_link.h and linux/ip.h).
const (
	linkInetConf           = 1  // IFLA_INET_CONF
	confPromoteSecondaries = 20 // IPV4_DEVCONF_PROMOTE_SECONDARIES
)

// PromoteSecondaries keeps the kernel from removing the other addresses of the subnet, such as virtual IPs, when the leased one
// expires. It uses netlink, because the sysctls may be read-only in the daemon's container.
func PromoteSecondaries(in netns.NsHandle, link netlink.Link) error {
	message := nl.NewIfInfomsg(unix.AF_UNSPEC)
	message.Index = int32(link.Attrs().Index)
	families := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	families.AddRtAttr(unix.AF_INET, nil).AddRtAttr(linkInetConf, nil).AddRtAttr(confPromoteSecondaries, nl.Uint32Attr(1))
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	request.AddData(message)
	request.AddData(families)
	socket, err := nl.GetNetlinkSocketAt(in, netns.None(), unix.NETLINK_ROUTE)
	if err == nil {
		defer socket.Close()
		request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: socket}}
		_, err = request.Execute(unix.NETLINK_ROUTE, 0)
	}
	if err != nil {
		return fmt.Errorf("set promote_secondaries on %s: %w", link.Attrs().Name, err)
	}
	return nil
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
