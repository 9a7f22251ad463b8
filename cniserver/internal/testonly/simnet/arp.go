// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// The ARP cache behaves as that of Linux: see arp_process in net/ipv4/arp.c, and __neigh_update, __neigh_event_send and
// neigh_timer_handler in net/core/neighbour.c. It lacks garbage collection, gratuitous replies, and confirmation by TCP.
// TestHostIsLikeLinux compares the two.

// These are the defaults of the sysctls in net.ipv4.neigh.
const (
	baseReachableTime   = 30 * time.Second
	delayFirstProbeTime = 5 * time.Second
	retransTime         = time.Second
	lockTime            = time.Second
	solicitations       = 3
)

// neighborState is a state as ip-neighbour(8) shows it.
type neighborState int

const (
	stateFailed neighborState = iota
	stateIncomplete
	stateReachable
	stateStale
	stateDelay
	stateProbe
)

// neighbor is an entry of an ARP cache.
type neighbor struct {
	addr netip.Addr
	// mac is nil in stateFailed and stateIncomplete.
	mac     net.HardwareAddr
	state   neighborState
	updated time.Time
	// transitions counts the calls of enterState, each of which cancels the timer.
	transitions int
	// waiting sends the packets that wait for the MAC address.
	waiting []func(net.HardwareAddr)
}

func (h *Host) neighborFor(addr netip.Addr) *neighbor {
	if h.neighbors[addr] == nil {
		h.neighbors[addr] = &neighbor{addr: addr}
	}
	return h.neighbors[addr]
}

func (h *Host) receiveARP(p ether.ARP, isUnicast bool) {
	isMartian := p.Sender == netip.AddrFrom4([4]byte{255, 255, 255, 255})
	if isMartian || slices.Contains(h.addrs, p.Sender) {
		return
	}
	if !p.IsReply && slices.Contains(h.addrs, p.Target) {
		if !p.Sender.IsUnspecified() {
			h.learn(h.neighborFor(p.Sender), p.SenderMAC, stateStale)
		}
		h.send(ether.ARPFrame(ether.ARPOpReply, p.SenderMAC, h.macFor(p.Target), p.Target, p.SenderMAC, p.Sender))
		return
	}
	n := h.neighbors[p.Sender]
	if n == nil {
		return
	}
	isGratuitous := !p.IsReply && p.Sender == p.Target
	isLocked := n.mac != nil && time.Since(n.updated) <= lockTime && !isGratuitous
	switch {
	case isLocked && !bytes.Equal(n.mac, p.SenderMAC):
	case p.IsReply && isUnicast:
		h.learn(n, p.SenderMAC, stateReachable)
	default:
		h.learn(n, p.SenderMAC, stateStale)
	}
}

// learn sets a neighbor's MAC address, and sends the packets that have waited for it.
func (h *Host) learn(n *neighbor, mac net.HardwareAddr, next neighborState) {
	isNew := !bytes.Equal(n.mac, mac)
	if !isNew && next == stateStale {
		return
	}
	if isNew {
		n.mac = mac
		n.updated = time.Now()
	}
	h.enterState(n, next)
	waiting := n.waiting
	n.waiting = nil
	for _, send := range waiting {
		h.withNeighbor(n.addr, send)
	}
}

// withNeighbor calls send with a neighbor's MAC address once that is known, or never.
func (h *Host) withNeighbor(addr netip.Addr, send func(net.HardwareAddr)) {
	n := h.neighborFor(addr)
	switch n.state {
	case stateFailed:
		h.enterState(n, stateIncomplete)
	case stateStale:
		h.enterState(n, stateDelay)
	}
	if n.mac == nil {
		n.waiting = append(n.waiting, send)
		return
	}
	send(n.mac)
}

func (h *Host) enterState(n *neighbor, next neighborState) {
	if n.state != next {
		n.updated = time.Now()
	}
	n.state = next
	n.transitions++
	switch next {
	case stateReachable:
		h.setTimer(n, h.reachableTime, func() { h.enterState(n, stateStale) })
	case stateDelay:
		h.setTimer(n, delayFirstProbeTime, func() { h.enterState(n, stateProbe) })
	case stateIncomplete, stateProbe:
		h.solicit(n, solicitations)
	case stateFailed:
		n.mac = nil
		n.waiting = nil
	}
}

// solicit sends some requests, by unicast if the MAC address is known, and then gives the neighbor up. Like Linux, a host
// also does that when it has lost its last address.
func (h *Host) solicit(n *neighbor, left int) {
	if left == 0 || len(h.addrs) == 0 {
		h.enterState(n, stateFailed)
		return
	}
	request := ether.ARPRequest(h.MAC, h.sourceFor(n.addr), n.addr)
	copy(request, n.mac)
	h.send(request)
	h.setTimer(n, retransTime, func() { h.solicit(n, left-1) })
}

// setTimer calls do after a delay, unless the neighbor has entered a state meanwhile.
func (h *Host) setTimer(n *neighbor, delay time.Duration, do func()) {
	own := n.transitions
	h.segment.after(delay, func() {
		if n.transitions == own {
			do()
		}
	})
}
