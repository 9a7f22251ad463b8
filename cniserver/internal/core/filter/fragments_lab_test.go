// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
)

// TestFragmentRules checks which first fragments and DHCP messages the kernel drops at each end of a pod's interface. The
// node's end is on a kernel bridge, which takes frames where Open vSwitch's datapath would.
func TestFragmentRules(t *testing.T) {
	t.Run("node's end", func(t *testing.T) { testFragmentRules(t, "other", nftables.ChainHookIngress) })
	t.Run("pod's end", func(t *testing.T) { testFragmentRules(t, "net1", nftables.ChainHookEgress) })
}

func testFragmentRules(t *testing.T, ifname string, hook *nftables.ChainHook) {
	cnitest.EnterPod(t, 1500, 0)
	for _, command := range []string{
		"link add br0 type bridge mcast_snooping 0", "link set br0 up", "link set other master br0",
		"link add out1 type veth peer name out2", "link set out1 master br0 up", "link set out2 up",
	} {
		cnitest.RunIP(t, command)
	}
	cnitest.AwaitLinks(t, "out1", "out2")
	pod, outside := listenOn(t, "net1"), listenOn(t, "out2")
	from, to := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	v4 := disguise.Path{FromMAC: from, ToMAC: to, From: netip.MustParseAddr("192.0.2.1"), To: netip.MustParseAddr("192.0.2.2")}
	v6 := disguise.Path{FromMAC: from, ToMAC: to, From: netip.MustParseAddr("2001:db8::1"), To: netip.MustParseAddr("2001:db8::2")}
	var b disguise.Builder
	fragments := func(p disguise.Path, port uint16) []disguise.Datagram {
		return slices.Concat(b.Ordinary(p, port), b.Unusual(p, port))
	}
	hidden := slices.Concat(b.Hidden(v4, 68), b.Hidden(v6, 546))
	for _, d := range hidden {
		if !getsThrough(t, pod, outside, d.Frames[0], b.Whole(v4, 9)[0].Frames[0]) {
			t.Errorf("%s doesn't pass before anything drops it", d.Name)
		}
	}
	// check sends datagrams under the present rules.
	check := func(when string, datagrams []disguise.Datagram, pass bool) {
		for _, d := range datagrams {
			for i, frame := range d.Frames {
				if i > 0 && !pass {
					break // without the first fragment, the others do no harm
				}
				if got := getsThrough(t, pod, outside, frame, b.Whole(v4, 9)[0].Frames[0]); got != pass {
					t.Errorf("%s: %s: frame %d passes: %v, want %v", when, d.Name, i, got, pass)
				}
			}
		}
	}
	for _, kind := range []struct{ server, answered bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		a := state.Attachment{OnNetwork: state.OnNetwork{MAC: from.String()}}
		a.IPv6, a.Router = &state.IPv6{}, kind.server
		a.RouterKnown = true
		if kind.answered {
			a.VM = "vm1"
			a.SetAddressKind(state.GuestOVN)
		}
		if err := replaceChain(ifname, ifname, hook, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		for name, test := range map[string]struct {
			datagrams []disguise.Datagram
			pass      bool
		}{
			"to port 66":              {fragments(v4, 66), true},
			"to port 67":              {fragments(v4, 67), kind.server && !kind.answered},
			"to port 68":              {fragments(v4, 68), kind.server},
			"to port 69":              {fragments(v4, 69), true},
			"to port 546":             {fragments(v6, 546), kind.server},
			"to port 547":             {fragments(v6, 547), kind.server},
			"to port 548":             {fragments(v6, 548), true},
			"with options to port 68": {b.Whole(v4, 68)[1:], kind.server},
			"whole to port 69":        {b.Whole(v4, 69), true},
			"too short for DHCP":      {b.Whole(v4, 67)[:1], true},
			"from a client":           {slices.Concat(b.FromClient(v4), b.FromClient(v6)), true},
			"from a relay agent":      {slices.Concat(b.FromRelay(v4), b.FromRelay(v6)), kind.server},
			"left to OVN":             {slices.Concat(b.Whole(v4, 68)[:1], b.Whole(v6, 546)), true},
			"hidden":                  {hidden, false},
			"echo request":            {b.ICMPv6(v6, 128), true},
			"router advertisement":    {b.ICMPv6(v6, 134), false},
			"neighbor advertisement":  {b.ICMPv6(v6, 136), false},
		} {
			check(fmt.Sprintf("%+v: %s", kind, name), test.datagrams, test.pass)
		}
		if !kind.server {
			check(fmt.Sprintf("%+v: forged", kind), b.Forged(v4), false)
		}
		// Port security drops these, and the node must see them to report ForeignMACDropped.
		nested := v4
		nested.FromMAC = net.HardwareAddr{2, 0, 0, 0, 0, 3}
		check(fmt.Sprintf("%+v: from another MAC address", kind), b.FromClient(nested), true)
	}

	// The attachments of v0.3.0 may go on speaking for other clients, but not invite an echo.
	isForOther := func(d disguise.Datagram) bool { return strings.HasSuffix(d.Name, "for another client") }
	echoes := slices.DeleteFunc(b.Forged(v4), isForOther)
	forOthers := slices.DeleteFunc(b.Forged(v4), func(d disguise.Datagram) bool { return !isForOther(d) })
	for _, c := range []struct {
		record string
		relays bool
	}{
		{`{"mac": "02:00:00:00:00:01", "watched": {}}`, true},
		{`{"mac": "02:00:00:00:00:01", "ipv6": {}}`, true},
		{`{"mac": "02:00:00:00:00:01"}`, true},
		{`{"mac": "02:00:00:00:00:01", "ipv6": {}, "router_known": true}`, false},
	} {
		var a state.Attachment
		if err := json.Unmarshal([]byte(c.record), &a); err != nil {
			t.Fatal(err)
		}
		if err := replaceChain(ifname, ifname, hook, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		check(c.record, b.FromClient(v4), true)
		if len(readCounters(t, ifname)) > 0 {
			t.Errorf("%s: a client's messages count as dropped", c.record)
		}
		check(c.record, slices.Concat(b.FromRelay(v4), b.FromRelay(v6), forOthers), c.relays)
		if got := len(readCounters(t, ifname)) > 0; got == c.relays {
			t.Errorf("%s: messages for other clients count as dropped: %v", c.record, got)
		}
		check(c.record, slices.Concat(echoes, fragments(v4, 68)), false)
	}
	for _, label := range []int{unix.ETH_P_IPV6, unix.ETH_P_ARP} {
		liar := listenFor(t, "net1", label)
		for _, d := range slices.Concat(b.Forged(v4), fragments(v4, 68)) {
			if getsThrough(t, liar, outside, d.Frames[0], b.Whole(v4, 9)[0].Frames[0]) {
				t.Errorf("%s passes if it is labeled as protocol %#x", d.Name, label)
			}
		}
	}
	guest := state.Migrate(state.Attachment{Endpoint: state.Endpoint{Watched: &state.GuestPort{AllowDHCPServer: true}}})
	if err := replaceChain(ifname, ifname, hook, leaseIndependentFilterRules(guest)); err != nil {
		t.Fatal(err)
	}
	check("server in a guest of v0.3.0", slices.Concat(b.FromRelay(v4), b.Forged(v4), fragments(v4, 68)), true)
}

func listenOn(t *testing.T, ifname string) *packet.Conn {
	t.Helper()
	return listenFor(t, ifname, unix.ETH_P_ALL)
}

func listenFor(t *testing.T, ifname string, protocol int) *packet.Conn {
	t.Helper()
	ifi, err := net.InterfaceByName(ifname)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := packet.Listen(ifi, packet.Raw, protocol, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// getsThrough sends a frame, and then a marker that nothing drops. It reports whether the frame arrives before the
// marker. A busy machine can lose or reorder frames, so it tries three times.
func getsThrough(t *testing.T, from, to *packet.Conn, frame, marker []byte) bool {
	t.Helper()
	if err := to.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 2000)
	for range 3 {
		for _, sent := range [][]byte{frame, marker} {
			_, err := from.WriteTo(sent, &packet.Addr{HardwareAddr: sent[:6]})
			if err != nil && !errors.Is(err, unix.ENOBUFS) {
				t.Fatal(err)
			}
		}
		for n := 0; !bytes.Equal(buf[:n], marker); {
			var err error
			n, _, err = to.ReadFrom(buf)
			if err != nil {
				t.Fatal(err)
			}
			if bytes.HasPrefix(frame, buf[:n]) { // the bridge may remove the padding
				return true
			}
		}
	}
	return false
}
