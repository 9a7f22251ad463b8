// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/nftables"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestGuard checks that a pod can't act as a router or claim the addresses of others. The node's end
// of its interface is on a kernel bridge, which takes frames where Open vSwitch's datapath would.
func TestGuard(t *testing.T) {
	t.Run("node's end", func(t *testing.T) {
		testGuard(t, guardedPlace{"other", nftables.ChainHookIngress, "", false}, guardedPlace{"other", nftables.ChainHookIngress, "vm", false})
	})
	t.Run("pod's end", func(t *testing.T) {
		testGuard(t, guardedPlace{"net1", nftables.ChainHookEgress, "", false}, guardedPlace{"net1", nftables.ChainHookEgress, "", true})
	})
}

// A guardedPlace is where the rules are, and for what kind of pod.
type guardedPlace struct {
	ifname string
	hook   *nftables.ChainHook
	vm     string
	router bool
}

// renamePort renames the bridge's port for net1, and waits until frames pass it again. Before Linux 6.2, an
// interface must be down for that.
func renamePort(t *testing.T, from, to string) {
	t.Helper()
	cnitest.RunIP(t, "link set", from, "down")
	cnitest.RunIP(t, "link set", from, "name", to)
	cnitest.RunIP(t, "link set", to, "up")
	poll.Eventually(t, poll.True("the port to forward", func() bool {
		return strings.Contains(cnitest.RunIP(t, "-details link show", to), "state forwarding") &&
			strings.Contains(cnitest.RunIP(t, "link show net1"), "state UP")
	}))
}

func testGuard(t *testing.T, places ...guardedPlace) {
	cnitest.EnterPod(t, 1500, 0)
	for _, command := range []string{
		"link add br0 type bridge mcast_snooping 0", "link set br0 up", "link set other master br0",
		"link add out1 type veth peer name out2", "link set out1 master br0 up", "link set out2 up",
	} {
		cnitest.RunIP(t, command)
	}
	pod, liar, outside := listenFor(t, "net1", unix.ETH_P_ALL), listenFor(t, "net1", unix.ETH_P_IP), listenFor(t, "out2", unix.ETH_P_ALL)
	all, mac := []byte{0x33, 0x33, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 1}
	packetFrom := func(source netip.Addr, next byte, payload ...byte) []byte {
		header := []byte{0x60, 0, 0, 0, 0, byte(len(payload)), next, 255}
		return slices.Concat(all, mac, []byte{0x86, 0xdd}, header, source.AsSlice(), make([]byte, 16), payload)
	}
	frame := func(next, kind byte, extension ...byte) []byte {
		return packetFrom(netip.IPv6Unspecified(), next, slices.Concat(extension, []byte{kind}, make([]byte, 15))...)
	}
	asksFor := func(target string, source netip.Addr) []byte {
		return packetFrom(source, unix.IPPROTO_ICMPV6, slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, netip.MustParseAddr(target).AsSlice())...)
	}
	hopByHop := []byte{unix.IPPROTO_ICMPV6, 0, 1, 4, 0, 0, 0, 0}
	frames := []struct {
		name  string
		from  *packet.Conn
		frame []byte
		drop  bool
		vm    bool // dropped even if the pod is a virtual machine's
		// router says that it is dropped even if the pod may be a router.
		router bool
	}{
		{"router advertisement", pod, frame(unix.IPPROTO_ICMPV6, 134), true, true, false},
		{"redirect", pod, frame(unix.IPPROTO_ICMPV6, 137), true, true, false},
		{"MLD query", pod, frame(unix.IPPROTO_HOPOPTS, 130, hopByHop...), true, true, false},
		{"behind another header", pod, frame(unix.IPPROTO_HOPOPTS, 134, hopByHop...), true, true, false},
		{"said to be IPv4", liar, frame(unix.IPPROTO_ICMPV6, 134), true, true, true},
		{"wants another one's address", pod, asksFor("2001:db8::5", netip.IPv6Unspecified()), true, false, true},
		{"wants that of another MAC address", pod, asksFor("2001:db8::ff:fe00:5", netip.IPv6Unspecified()), true, true, true},
		{"wants its own address", pod, asksFor("2001:db8::ff:fe00:1", netip.IPv6Unspecified()), false, false, false},
		{"neighbor solicitation", pod, asksFor("2001:db8::5", podnet.LinkLocal(mac)), false, false, false},
		{"MLD report", pod, frame(unix.IPPROTO_HOPOPTS, 143, hopByHop...), false, false, false},
		{"datagram", pod, frame(unix.IPPROTO_UDP, 134), false, false, false},
	}
	// arrive sends a frame, and then one that nothing drops. It reports which of them have got through.
	arrive := func(from *packet.Conn, sent, marker []byte) (passed, marked bool) {
		if _, err := from.WriteTo(sent, &packet.Addr{HardwareAddr: all}); err != nil && !errors.Is(err, unix.ENOBUFS) {
			t.Fatal(err)
		}
		if _, err := pod.WriteTo(marker, &packet.Addr{HardwareAddr: all}); err != nil {
			t.Fatal(err)
		}
		if err := outside.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		for buf := make([]byte, 2000); !marked; {
			n, _, err := outside.ReadFrom(buf)
			if err != nil {
				break
			}
			passed, marked = passed || bytes.Equal(buf[:n], sent), bytes.Equal(buf[:n], marker)
		}
		return passed, marked
	}
	// passes reports whether a frame gets through. A busy machine can lose one, so it has three tries.
	tries := 0
	passes := func(from *packet.Conn, sent []byte) bool {
		reachable := false
		for range 3 {
			tries++
			passed, marked := arrive(from, sent, frame(unix.IPPROTO_UDP, 1, byte(tries>>8), byte(tries)))
			if passed {
				return true
			}
			reachable = reachable || marked
		}
		if !reachable {
			t.Fatal("nothing arrives")
		}
		return false
	}
	for _, where := range places {
		a := state.Attachment{OnNetwork: state.OnNetwork{MAC: mac.String()}, Endpoint: state.Endpoint{VM: where.vm}, Addressing: state.Addressing{Router: where.router}}
		for _, f := range frames {
			if !passes(f.from, f.frame) {
				t.Errorf("%s doesn't pass before anything drops it", f.name)
			}
		}
		for range 2 { // the second time as after a restart of the daemon
			if err := replaceChain(where.ifname, where.ifname, where.hook, ipv6Rules(a)); err != nil {
				t.Fatal(err)
			}
		}
		renamed := where.ifname == "other" // as KubeVirt does with the pod's end
		if renamed {
			renamePort(t, "other", "renamed")
			if err := replaceChain("other", "renamed", where.hook, ipv6Rules(a)); err != nil {
				t.Error(err)
			}
		}
		var dropped, want []string
		for _, f := range frames {
			if !passes(f.from, f.frame) {
				dropped = append(dropped, f.name)
			}
			if f.drop && (f.vm || where.vm == "") && (f.router || !where.router) {
				want = append(want, f.name)
			}
		}
		if diff := cmp.Diff(want, dropped); diff != "" {
			t.Errorf("what is dropped at %s of virtual machine %q, router %v (-want +got):\n%s", where.ifname, where.vm, where.router, diff)
		}
		if renamed {
			renamePort(t, "renamed", "other")
		}
		for range 2 { // the second time there is nothing to remove
			if err := newTestNode(t).Remove(t.Context(), state.Attachment{HostIfName: where.ifname, Addressing: state.Addressing{IPv6: &state.IPv6{}}}); err != nil {
				t.Error(err)
			}
		}
	}
}
