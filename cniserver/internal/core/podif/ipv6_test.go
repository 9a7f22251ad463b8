// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRouterFlagsIn(t *testing.T) {
	link := func(flags uint32) []byte {
		spec := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
		spec.AddRtAttr(unix.AF_INET, nil)
		spec.AddRtAttr(unix.AF_INET6, nil).AddRtAttr(linkInet6Flags, binary.NativeEndian.AppendUint32(nil, flags))
		return slices.Concat(make([]byte, unix.SizeofIfInfomsg), nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(1500)).Serialize(), spec.Serialize())
	}
	for _, want := range []uint32{0, RAManaged, RAOther, RAManaged | RAOther} {
		whole := link(0x80000000 | want)
		if got := parseRouterFlags(whole); got != want {
			t.Errorf("flags %#x, want %#x", got, want)
		}
		for n := range whole {
			parseRouterFlags(whole[:n]) // a message that is cut must not cause a panic
		}
	}
}

// TestCount checks that only leased addresses, and those made from the MAC address, count as the pod's.
func TestCount(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 5}
	own := func(prefix string) string {
		p := netip.MustParsePrefix(prefix)
		return netip.PrefixFrom(podnet.FromMAC(p, mac), p.Bits()).String()
	}
	made, leased := own("2001:db8:1::/64"), "2001:db8:1::77/128"
	found := map[string]int{
		made: 0, leased: 0,
		own("2001:db8:2::/64"):                 unix.IFA_F_TENTATIVE,
		own("2001:db8:3::/64"):                 unix.IFA_F_DADFAILED | unix.IFA_F_TENTATIVE,
		own("2001:db8:4::/56"):                 0,
		"2001:db8:1::78/128":                   0,
		"2001:db8:1::78/64":                    0,
		podnet.LinkLocal(mac).String() + "/64": 0,
	}
	for mode, want := range map[string][]string{podnet.IPv6SLAAC: {made, leased}, podnet.IPv6Auto: {made, leased}, podnet.IPv6DHCP: {leased}} {
		got := state.IPv6{Mode: mode}
		for addr, flags := range found {
			addAddrIfTrusted(&got, netip.MustParsePrefix(addr), flags, mac, netip.MustParsePrefix(leased))
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, slices.Sorted(slices.Values(podnet.Texts(got.Addrs)))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", mode, diff)
		}
		if n := len(got.Duplicates); n != len(want)-1 {
			t.Errorf("%s: %d duplicates", mode, n)
		}
	}
}

// TestIntrusions checks that announced prefixes can't attract a pod's traffic for other networks.
func TestIntrusions(t *testing.T) {
	const link, other = 2, 3
	route := func(on int, protocol netlink.RouteProtocol, dst string) netlink.Route {
		return netlink.Route{LinkIndex: on, Protocol: protocol, Dst: netdev.IPNet(netip.MustParsePrefix(dst))}
	}
	const kernel, static = unix.RTPROT_KERNEL, unix.RTPROT_STATIC
	routes := []netlink.Route{
		route(other, kernel, "fe80::/64"), route(other, kernel, "2001:db8:a::/64"), route(other, static, "fd00:10::/48"), route(other, static, "::/0"),
		route(link, kernel, "fe80::/64"), route(link, kernel, "2001:db8:1::/64"), route(link, kernel, "2001:db8:2::/112"), route(link, kernel, "2001:db8:2::77/128"),
		route(link, kernel, "2001:db8:a::/64"), // a second network with the same prefix
		route(link, static, "2001:db8::/32"),   // added by somebody in the pod
	}
	var want []string
	for _, dst := range []string{"::/0", "::/1", "8000::/1", "2001:db8:1::/63", "2001:db8:9::1/128", "2001:db8:2:0:1::/80", "fd00:10:0:5::/64", "fd00:10::/47"} {
		routes = append(routes, route(link, kernel, dst))
		want = append(want, netdev.IPNet(netip.MustParsePrefix(dst)).String())
	}
	var got []string
	for _, r := range rogueRoutes(routes, link, netip.MustParseAddr("2001:db8:2::77")) {
		got = append(got, r.Dst.String())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("removed (-want +got):\n%s", diff)
	}
}
