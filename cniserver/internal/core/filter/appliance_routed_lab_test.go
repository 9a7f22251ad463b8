//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestRouterRules checks where the rules at the pod's end let a router's frames go. The grants are as large as they can be.
func TestRouterRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC, a.IPv6 = "02:00:00:00:00:01", &state.IPv6{}
	gateway := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	// expect installs rules, and checks the destination with which a frame arrives. nil means that it is dropped.
	expect := func(name string, rules [][]expr.Any, payload []byte, want net.HardwareAddr) {
		t.Helper()
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, rules); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		frame := slices.Concat(gateway, a.HardwareAddr(), payload)
		_, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: gateway})
		var got net.HardwareAddr
		if !errors.Is(err, unix.ENOBUFS) {
			got = awaitDestination(t, node, frame)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s: the frame goes to %q, want %q", name, got, want)
		}
	}
	grant := func(routed, onLink []netip.Prefix) state.Attachment {
		granted := a
		privileges := &podnet.ApplianceGrant{Privileges: podnet.Privileges{RoutedPrefixes: routed}, OnLink: onLink}
		granted.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: privileges}}
		return granted
	}
	most := func(format string) (prefixes []netip.Prefix) {
		for i := range podnet.MaxRoutedPrefixes {
			prefixes = append(prefixes, netip.MustParsePrefix(fmt.Sprintf(format, i+1)))
		}
		return prefixes
	}
	advertisement := func(target string) []byte {
		header := slices.Concat([]byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 24, unix.IPPROTO_ICMPV6, 255}, podnet.LinkLocal(a.HardwareAddr()).AsSlice(), make([]byte, 16))
		return slices.Concat(header, []byte{neighborAdvertisement, 0, 0, 0, 0, 0, 0, 0}, netip.MustParseAddr(target).AsSlice())
	}
	from := func(source string) []byte {
		return slices.Concat([]byte{8, 0, 0x45, 0, 0, 20, 0, 0, 0, 0, 1, 253, 0, 0}, netip.MustParseAddr(source).AsSlice(), make([]byte, 4))
	}

	all6 := leaseIndependentFilterRules(grant([]netip.Prefix{netip.MustParsePrefix("::/0")}, most("2001:db8:%d::/63")))
	expect("advertisement on the link", all6, advertisement("2001:db8:32:1::1"), gateway)
	expect("link-local advertisement", all6, advertisement("fe80::1"), gateway)
	expect("advertisement beside the link", all6, advertisement("2001:db8:32:2::1"), nil)
	many6 := leaseIndependentFilterRules(grant(most("2001:db8:%d::/49"), most("2001:db8:%d::/63")))
	expect("advertisement in the last prefix", many6, advertisement("2001:db8:32:7000::1"), nil)
	// Whether the largest grant fits into a socket's default buffers depends on the kernel. This fits on none.
	expect("more rules than any grant needs", slices.Repeat(many6, 8), advertisement("2001:db8:32:7000::1"), nil)

	lease := netip.MustParsePrefix("10.1.0.7/23")
	router := grant([]netip.Prefix{netip.MustParsePrefix("10.0.0.0/9")}, most("10.%d.0.0/23"))
	expect("own address", sourceFilterRules(router, lease), from("10.1.0.7"), gateway)
	expect("routed source", sourceFilterRules(router, lease), from("10.32.2.1"), gateway)
	expect("neighbor's source", sourceFilterRules(router, lease), from("10.1.1.8"), a.HardwareAddr())
	expect("source beside the prefix", sourceFilterRules(router, lease), from("10.128.0.1"), a.HardwareAddr())
	expect("lost address", sourceFilterRules(router, netip.Prefix{}), from("10.1.0.7"), nil)
	expect("lost address without a grant", sourceFilterRules(a, netip.Prefix{}), from("10.1.0.7"), nil)
}

// awaitDestination waits for a frame that equals sent except for its destination, and returns that.
func awaitDestination(t *testing.T, at *packet.Conn, sent []byte) net.HardwareAddr {
	t.Helper()
	if err := at.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for buf := make([]byte, 2000); ; {
		n, _, err := at.ReadFrom(buf)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Equal(buf[6:n], sent[6:]) {
			return buf[:6]
		}
	}
}
