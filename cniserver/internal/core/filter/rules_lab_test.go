// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
)

// TestOrdinaryTrafficRules checks that TCP and UDP are accepted early, but no frame that the later rules would drop or count.
func TestOrdinaryTrafficRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	a.IPv6 = &state.IPv6{}
	a.RouterKnown = true
	onlyOrdinary := append(ordinaryTrafficRules(a), rule(expr.VerdictDrop))
	labeled := map[uint16]*packet.Conn{}
	for _, label := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6, unix.ETH_P_ARP, unix.ETH_P_8021Q} {
		labeled[label] = listenFor(t, "net1", int(label))
	}
	for _, from := range []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")} {
		p := disguise.Path{FromMAC: a.HardwareAddr(), ToMAC: net.HardwareAddr{2, 0, 0, 0, 0, 2}, From: from, To: from.Next()}
		var ordinary [][]byte
		for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
			ordinary = append(ordinary, ether.Encapsulate(p.FromMAC, p.ToMAC, p.From, p.To, protocol, 64, make([]byte, 64)))
		}
		if _, late := sendUnder(t, onlyOrdinary, labeled[ether.Type(ordinary[0])], ordinary); len(late) > 0 {
			t.Errorf("these frames aren't accepted early: %x", late)
		}
		frames := withDamagedCopies(slices.Concat(ordinary, disguisedFrames(p)))
		for label, conn := range labeled {
			early, _ := sendUnder(t, onlyOrdinary, conn, frames)
			if _, dropped := sendUnder(t, restrictionRules(a), conn, early); len(dropped) > 0 {
				t.Errorf("%d forbidden frames labeled %#x are accepted early, such as %x", len(dropped), label, dropped[0])
			}
			if counts := readCounters(t, "net1"); len(counts) > 0 {
				t.Errorf("frames from %s labeled %#x skip these counters: %v", from, label, counts)
			}
		}
	}
}

// disguisedFrames returns the first frames of DHCP messages in each disguise.
func disguisedFrames(p disguise.Path) (frames [][]byte) {
	var b disguise.Builder
	port := uint16(68)
	if p.From.Is6() {
		port = 546
	}
	for _, d := range slices.Concat(b.Whole(p, port), b.Hidden(p, port), b.Tagged(p, port), b.FromRelay(p), b.Forged(p)) {
		frames = append(frames, d.Frames[0])
	}
	return frames
}

// withDamagedCopies adds copies of frames that end within their headers, or have a protocol's number in some byte of these.
func withDamagedCopies(frames [][]byte) [][]byte {
	all := slices.Clone(frames)
	for _, frame := range frames {
		for i := ether.HeaderLen; i < 60; i++ {
			all = append(all, frame[:i])
			for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
				all = append(all, slices.Concat(frame[:i], []byte{protocol}, frame[i+1:]))
			}
		}
	}
	return all
}

// sendUnder installs rules at the pod's end, and sends frames through them.
func sendUnder(t *testing.T, rules [][]expr.Any, conn *packet.Conn, frames [][]byte) (passed, dropped [][]byte) {
	t.Helper()
	if err := replaceChain("net1", "net1", nftables.ChainHookEgress, rules); err != nil {
		t.Fatal(err)
	}
	for _, frame := range frames {
		_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]})
		switch {
		case err == nil:
			passed = append(passed, frame)
		case errors.Is(err, unix.ENOBUFS):
			dropped = append(dropped, frame)
		default:
			t.Fatal(err)
		}
	}
	return passed, dropped
}
