// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package simnet

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestHostIsLikeLinux has the same dialogue with a simulated host and with the kernel.
func TestHostIsLikeLinux(t *testing.T) {
	mac := net.HardwareAddr{2, 9, 0, 0, 0, 1}
	addr := netip.MustParseAddr("10.1.9.1")
	everything := rawlink.Options{Filter: []bpf.Instruction{bpf.RetConstant{Val: MTU}}}
	t.Run("simulated", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			node := New(1, Noise{}).AddNode("node")
			node.AddPort("other").AddHost(mac, addr)
			link, err := node.Links().ToGuest("other", everything)
			if err != nil {
				t.Fatal(err)
			}
			defer link.Close()
			checkARPCache(t, link, mac, addr, func(netip.Addr) {})
		})
	})
	t.Run("kernel", func(t *testing.T) {
		cnitest.EnterPod(t, MTU, 0)
		cnitest.RunIP(t, "link set other arp off")
		cnitest.RunIP(t, "link set net1 address", mac)
		cnitest.RunIP(t, "address add", netip.PrefixFrom(addr, Subnet.Bits()), "dev net1")
		link, err := rawlink.Open("", "other", everything)
		if err != nil {
			t.Fatal(err)
		}
		defer link.Close()
		if err := link.AwaitCarrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		// The kernel deletes failed entries once all network namespaces together have 128 neighbors, but none with this flag.
		checkARPCache(t, link, mac, addr, func(neighbor netip.Addr) {
			cnitest.RunIP(t, "neighbor replace", neighbor, "dev net1 nud failed extern_learn")
		})
	})
}

// checkARPCache takes entries of a host's cache through their states, and checks the frames that the host sends. It checks only
// how long they take at least, since the machine may be busy. keepFailed protects a failed entry from garbage collection.
func checkARPCache(t *testing.T, link rawlink.Conn, hostMAC net.HardwareAddr, host netip.Addr, keepFailed func(netip.Addr)) {
	a := net.HardwareAddr{2, 9, 0, 0, 0, 0xa}
	b := net.HardwareAddr{2, 9, 0, 0, 0, 0xb}
	peer := host.Next()
	stranger := peer.Next()
	ping := func(from netip.Addr) []byte {
		return echoFrame(ipv4.ICMPTypeEcho, a, hostMAC, from, host, make([]byte, 4))
	}
	for _, step := range []struct {
		rule  string
		send  [][]byte
		want  []string
		least time.Duration
		// failed is a neighbor whose failed entry the step needs.
		failed netip.Addr
	}{
		{rule: "a probe is answered", send: [][]byte{ether.ARPRequest(a, netip.IPv4Unspecified(), host)}, want: []string{"reply to 0a"}},
		{
			rule: "a request from the broadcast address is ignored", want: []string{"reply to 0a"},
			send: [][]byte{ether.ARPRequest(b, netip.MustParseAddr("255.255.255.255"), host), ether.ARPRequest(a, netip.IPv4Unspecified(), host)},
		},
		{
			rule: "an announcement creates no entry", send: [][]byte{ether.AnnouncementFrame(a, stranger), ping(stranger)},
			want: slices.Repeat([]string{"request to ff"}, 3), least: 1900 * time.Millisecond,
		},
		{rule: "a request creates an entry", send: [][]byte{ether.ARPRequest(a, peer, host), ping(peer)}, want: []string{"reply to 0a", "echo to 0a"}},
		{rule: "a request replaces an entry at once", send: [][]byte{ether.ARPRequest(b, peer, host), ping(peer)}, want: []string{"reply to 0b", "echo to 0b"}},
		{
			rule: "so does an announcement, and a used entry is then checked by unicast", send: [][]byte{ether.AnnouncementFrame(a, peer), ping(peer)},
			want: []string{"echo to 0a", "request to 0a", "request to 0a", "request to 0a"}, least: 6900 * time.Millisecond,
		},
		{
			rule: "a late reply revives a failed entry", send: [][]byte{ether.ARPFrame(ether.ARPOpReply, hostMAC, b, stranger, hostMAC, host), ping(stranger)},
			want: []string{"echo to 0b"}, failed: stranger,
		},
	} {
		if step.failed.IsValid() {
			keepFailed(step.failed)
		}
		began := time.Now()
		for _, frame := range step.send {
			if err := link.Send(frame); err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		err := rawlink.Await(t.Context(), link, time.Minute, func(frame []byte) bool {
			if kind := kindOf(frame); kind != "" {
				got = append(got, fmt.Sprintf("%s to %02x", kind, frame[5]))
			}
			return len(got) == len(step.want)
		})
		if took := time.Since(began); err != nil || !slices.Equal(got, step.want) || took < step.least {
			t.Fatalf("%s: got %q after %v (%v), want %q after at least %v", step.rule, got, took, err, step.want, step.least)
		}
	}
}

// kindOf names a frame with ARP or ICMP, and returns "" for any other.
func kindOf(frame []byte) string {
	arp, isARP := ether.ParseARP(frame)
	_, _, isICMP := ether.IPPayload(frame, unix.IPPROTO_ICMP)
	switch {
	case isICMP:
		return "echo"
	case arp.IsReply:
		return "reply"
	case isARP:
		return "request"
	}
	return ""
}
