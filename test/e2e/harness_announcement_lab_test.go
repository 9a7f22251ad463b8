// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
)

// cachingHost is a host on the physical network that trusts its neighbor cache for hours. It is not the gateway, which
// learns a pod's MAC address from the ADD's own ARP request.
type cachingHost struct {
	w     *world
	netns string
}

func (w *world) startCachingHost() cachingHost {
	w.t.Helper()
	netns := w.addNetns("neighbor")
	w.must(w.Lab.JoinPhys(w.t.Context(), netns, "eth0"))
	w.runIn(netns, "sh", "-ec", `
		for family in ipv4 ipv6; do echo 14400000 >/proc/sys/net/$family/neigh/eth0/base_reachable_time_ms; done
		for family in ipv4 ipv6; do echo 14400 >/proc/sys/net/$family/neigh/eth0/gc_stale_time; done
		for family in ipv4 ipv6; do echo 14400 >/proc/sys/net/$family/neigh/eth0/delay_first_probe_time; done
		ip link set eth0 up
		ip address add 10.1.192.5/24 dev eth0
		ip address add 2001:db8:1::5/64 dev eth0 nodad`)
	return cachingHost{w, netns}
}

// ignoreOrdinaryARP lets only gratuitous ARP change the cache, and not a request for the gateway or the DHCP server.
func (h cachingHost) ignoreOrdinaryARP() {
	h.w.t.Helper()
	h.w.runIn(h.netns, "sh", "-c", "echo 360000 >/proc/sys/net/ipv4/neigh/eth0/locktime")
}

// rememberEarlierHolder gives IP addresses a MAC address in the cache that no longer exists.
func (h cachingHost) rememberEarlierHolder(addrs ...string) {
	h.w.t.Helper()
	for _, addr := range addrs {
		h.w.runIn(h.netns, "ip", "neighbor", "replace", addr, "dev", "eth0", "lladdr", "02:00:00:00:de:ad", "nud", "reachable")
	}
}

// waitForHolder waits until the cache has a MAC address without the host's asking, and then pings the IP addresses.
func (h cachingHost) waitForHolder(mac net.HardwareAddr, addrs ...string) {
	h.w.t.Helper()
	for _, addr := range addrs {
		h.w.eventually(func() string {
			if cached := h.w.runIn(h.netns, "ip", "neighbor", "show", addr); !strings.Contains(cached, mac.String()) {
				return fmt.Sprintf("the neighbor has %q, want %s", cached, mac)
			}
			return ""
		})
		h.w.waitForPing(h.netns, addr) // for IPv6, the pod may still lack the route from a router advertisement
	}
}

// waitForGuests calls waitForHolder for the guests' own addresses.
func (h cachingHost) waitForGuests(guests []*quietGuest) {
	h.w.t.Helper()
	for _, g := range guests {
		for _, addr := range portaddr.OfPort(g.entry(), true).Own() {
			// The neighbor knows no earlier holder of a random IPv6 address, and a guest that adopts ignores its lease.
			if addr.Source == portaddr.DynamicIPv6 || !slices.Contains(g.addrs, addr.Addr()) {
				continue
			}
			mac, err := net.ParseMAC(addr.MAC)
			h.w.must(err)
			h.waitForHolder(mac, addr.Addr().String())
		}
	}
}
