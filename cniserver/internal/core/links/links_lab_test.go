// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package links

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestTapShowsTagAndDirection checks the frames at both ends of a cable. The receiving kernel takes the tag out of a frame.
func TestTapShowsTagAndDirection(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	fromMAC := []bpf.Instruction{
		bpf.LoadAbsolute{Off: 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 1, SkipTrue: 1},
		bpf.RetConstant{Val: 64},
		bpf.RetConstant{},
	}
	open := func(ifname string) rawlink.Socket {
		tap, err := Kernel(nil).TapUplink(ifname, fromMAC, true)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tap.Close() })
		if err := tap.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		return tap
	}
	sender := open("net1")
	taps := map[bool]rawlink.Socket{true: open("net1"), false: open("other")}
	for _, vlan := range []int{7, 0, 4094} {
		frame := ether.WithVLANTag(ether.ARPRequest(mac, netip.IPv4Unspecified(), netip.MustParseAddr("192.0.2.1")), vlan)
		if _, err := sender.Write(frame); err != nil {
			t.Fatal(err)
		}
		for wantOutgoing, tap := range taps {
			buf := make([]byte, 64)
			n, isOutgoing, err := tap.ReadFrame(buf)
			if err != nil || isOutgoing != wantOutgoing || !bytes.Equal(buf[:n], frame) {
				t.Errorf("VLAN %d: got %x, outgoing %t (%v), want %x, outgoing %t", vlan, buf[:n], isOutgoing, err, frame, wantOutgoing)
			}
		}
	}
}
