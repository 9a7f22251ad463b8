// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// An allowance is how many packets may reach ovn-controller: a burst, and then some per second.
type allowance struct{ burst, perSecond int }

// These are the limits in docs/reference/limits.md. harmlessAllowance is for packets that have no limit, because OVN
// sends only the first few to ovn-controller.
var (
	dhcpAllowance     = allowance{2 * 100, 2 * 10} // on a gateway node, the server's replies count too
	neighborAllowance = allowance{1000, 100}
	routerAllowance   = allowance{200, 100}
	harmlessAllowance = allowance{200, 0}
)

// floodGauge counts how many packets of a flood reach the ovn-controller of a node.
type floodGauge struct {
	*world
	node int
	// witness is another port of the node, and punted is a frame of it that OVN sends to ovn-controller.
	witness *station
	punted  []byte
}

// counter returns how many packets ovn-controller has got. Its thread adds to the counter only while it has work, and
// at most once a second.
func (g floodGauge) counter() int {
	g.t.Helper()
	out, err := g.Lab.Nodes[g.node].Command(g.t.Context(), "ovn-appctl", "-t", "ovn-controller", "coverage/read-counter", "pinctrl_total_pin_pkts").Output()
	g.must(err)
	n, err := strconv.Atoi(strings.TrimSpace(string(out)))
	g.must(err)
	return n
}

// freshCounter has the witness send until the counter has changed. It also returns how many frames that took.
func (g floodGauge) freshCounter() (count, sent int) {
	g.t.Helper()
	stale := g.counter()
	g.eventually(func() string {
		g.send(g.witness, g.punted[:6], g.punted)
		sent++
		count = g.counter()
		if count == stale {
			return "ovn-controller has not counted the witness's frames"
		}
		return ""
	})
	return count, sent
}

// assertLimited sends five times the allowed burst, and checks that no more packets reach ovn-controller than are
// allowed.
func (g floodGauge) assertLimited(what string, from *station, allowed allowance, frame func(n int) []byte) {
	g.t.Helper()
	const others = 60 // the router's ARP, and late replies to an earlier flood
	frames := max(1000, 5*allowed.burst)
	before, _ := g.freshCounter()
	began := time.Now()
	g.must(from.startFlood(frames, frame)())
	after, witnessed := g.freshCounter()
	most := allowed.burst + int(time.Since(began).Seconds()*float64(allowed.perSecond)) + 2*witnessed + others
	report := fmt.Sprintf("%s: ovn-controller got %d packets during a flood of %d; at most %d are allowed", what, after-before, frames, most)
	if after-before > most {
		g.t.Error(report)
		return
	}
	g.t.Log(report)
}

// sameFrames returns the frames of a flood that are all the same.
func sameFrames(frame []byte) func(int) []byte { return func(int) []byte { return frame } }

// withTTL1 sets the time to live of an IPv4 packet to 1.
func withTTL1(frame []byte) []byte {
	frame[22], frame[24], frame[25] = 1, 0, 0
	binary.BigEndian.PutUint16(frame[24:], checksum(frame[14:34]))
	return frame
}

// testFloodLimits has a pod flood the router with what only ovn-controller can handle. Another pod must then get a
// lease.
func (w overlayWorld) testFloodLimits() {
	o := w.Lab.Overlay
	mallory, witness := w.attachLeasedPod("flooder", withUplink), w.attachLeasedPod("witness", withUplink)
	router := w.routerMAC(mallory)
	g := floodGauge{w.world, withUplink, witness.station, w.discoverFrame(witness.mac)}
	discard := [2]uint16{9, 9}
	g.assertLimited("DISCOVER", mallory.station, dhcpAllowance, sameFrames(w.discoverFrame(mallory.mac)))
	g.assertLimited("expiring TTL", mallory.station, routerAllowance, sameFrames(withTTL1(udpFrame(router, mallory.mac, mallory.addr, o.Server, discard, "flood"))))
	g.assertLimited("unused address on the uplink", mallory.station, routerAllowance, sameFrames(udpFrame(router, mallory.mac, mallory.addr, w.Lab.Phys.Host(77), discard, "flood")))
	for _, p := range []overlayPod{w.attachLeasedPod("after-flood", withUplink), mallory, witness} {
		w.remove(p)
	}
}
