//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// probeRound is the shortest time between two probes of a twin.
const probeRound = time.Second

// twin is a workload on one side, which echoes the probes of that side's gateway.
type twin struct {
	side *adminSide
	kind string
	mac  net.HardwareAddr
	// client is nil for a static guest and for our pods.
	client  *lab.DHCPClient
	netns   string
	gateway *probeEnd

	mu   sync.Mutex
	own  *probeEnd // nil while it is off
	seen twinState
}

// twinState is what the probes have found.
type twinState struct {
	addr netip.Addr
	// answers is about the last probe, and hasAnswered about all since it has this address.
	answers, hasAnswered bool
	// history has the first address, and one for each change.
	history []netip.Addr
	// wasBound says that it has had an address since its boot, and unboundRounds counts the later probes that found none.
	wasBound      bool
	unboundRounds int
}

func (s twinState) String() string {
	if !s.addr.IsValid() {
		return fmt.Sprintf("has no address after %v", s.history)
	}
	if !s.answers {
		return fmt.Sprintf("is silent at the last of %v", s.history)
	}
	return fmt.Sprintf("answers at the last of %v", s.history)
}

// probeEnd has the sockets in one network namespace.
type probeEnd struct {
	udp    *net.UDPConn
	kernel *netlink.Handle
}

func (w *world) openProbeEnd(netnsPath string) *probeEnd {
	e := &probeEnd{}
	w.must(socketHost{netnsPath: netnsPath}.inNetns(func() (err error) {
		if e.udp, err = net.ListenUDP("udp4", nil); err != nil {
			return err
		}
		e.kernel, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	}))
	w.t.Cleanup(func() {
		e.udp.Close()
		e.kernel.Close()
	})
	return e
}

// receive calls a function with the sender of each datagram, until the test ends.
func (e *probeEnd) receive(handle func(from netip.AddrPort)) {
	for {
		_, from, err := e.udp.ReadFromUDPAddrPort(make([]byte, 1))
		if err != nil {
			return
		}
		handle(from)
	}
}

// send ignores errors, which show as a missing answer.
func (e *probeEnd) send(to netip.AddrPort) { _, _ = e.udp.WriteToUDPAddrPort([]byte{0}, to) }

func (s *adminSide) addTwin(kind string, mac net.HardwareAddr) *twin {
	h := &twin{side: s, kind: kind, mac: mac, gateway: s.openProbeEnd(s.gatewayNetns)}
	s.hosts = append(s.hosts, h)
	go h.gateway.receive(func(from netip.AddrPort) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.seen.answers = from.Addr() == h.seen.addr
		h.seen.hasAnswered = h.seen.hasAnswered || h.seen.answers
	})
	return h
}

// reservedAddr returns the zero Addr if the twin has no reservation.
func (h *twin) reservedAddr() netip.Addr {
	for _, r := range h.side.scope.Reservations {
		if bytes.Equal(r.MAC, h.mac) {
			return r.Addr
		}
	}
	return netip.Addr{}
}

// isServed reports whether the server has an address that the twin would use.
func (h *twin) isServed() bool {
	return h.reservedAddr().IsValid() || h.side.cell.hasPool && h.kind != staticTwin
}

// isReassigned reports whether the twin's address is reserved for another client.
func (h *twin) isReassigned() bool {
	addr := h.lastSeen().addr
	return slices.ContainsFunc(h.side.scope.Reservations, func(r lab.Reservation) bool { return r.Addr == addr && !bytes.Equal(r.MAC, h.mac) })
}

// awaitsHolder reports whether the twin has taken an address, and another host of its side that had it has got no other yet.
func (h *twin) awaitsHolder() bool {
	own := h.lastSeen()
	return !own.hasAnswered && slices.ContainsFunc(h.side.hosts, func(other *twin) bool {
		theirs := other.lastSeen().history
		return other != h && len(theirs) > 0 && theirs[len(theirs)-1] == own.addr
	})
}

func (h *twin) boot(netns string) {
	h.netns = netns
	path := h.side.Lab.NetnsPath(netns)
	if h.client != nil {
		h.side.must(h.client.Start(netns))
	}
	if h.kind == staticTwin {
		h.side.runIP(path, "link set eth0 up\naddress add %s/24 dev eth0", h.reservedAddr())
	}
	own := h.side.openProbeEnd(path)
	go own.receive(own.send)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own = own
}

func (h *twin) switchOff() {
	h.mu.Lock()
	h.own = nil
	h.seen = twinState{history: h.seen.history}
	h.mu.Unlock()
	if h.client == nil {
		h.side.runIn(h.netns, "ip", "link", "delete", "eth0")
		return
	}
	h.side.must(h.client.Stop(h.side.t.Context()))
}

func (h *twin) isOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.own != nil
}

func (h *twin) lastSeen() twinState {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen
}

// probe reads the twin's address, and sends a datagram to it.
func (h *twin) probe() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.own == nil {
		return
	}
	addrs, err := h.own.kernel.AddrList(nil, netlink.FAMILY_V4)
	if err != nil { // A change has interrupted the list.
		return
	}
	before := h.seen
	h.seen.addr = netip.Addr{}
	h.seen.answers = false
	for _, addr := range addrs {
		if !addr.IP.IsLoopback() {
			h.seen.addr = netip.AddrFrom4([4]byte(addr.IP.To4()))
		}
	}
	h.seen.hasAnswered = before.hasAnswered && before.addr == h.seen.addr
	if !h.seen.addr.IsValid() {
		if h.seen.wasBound {
			h.seen.unboundRounds++
		}
		return
	}
	h.seen.wasBound = true
	if n := len(before.history); n == 0 || before.history[n-1] != h.seen.addr {
		h.seen.history = append(h.seen.history, h.seen.addr)
	}
	if before.addr != h.seen.addr {
		h.forgetAtGateway(h.seen.addr)
	}
	h.gateway.send(netip.AddrPortFrom(h.seen.addr, h.own.udp.LocalAddr().(*net.UDPAddr).AddrPort().Port()))
}

// forgetAtGateway makes the gateway ask for a new address by ARP, since another host may have had it before.
func (h *twin) forgetAtGateway(addr netip.Addr) {
	if link, err := h.gateway.kernel.LinkByName(h.side.Lab.Phys.Bridge); err == nil {
		_ = h.gateway.kernel.NeighDel(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: addr.AsSlice()}) // There may be no entry.
	}
}
