// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// station is an interface on the network. Tests send and receive whole frames
// there, so that only OVN filters them.
type station struct {
	mac  net.HardwareAddr
	addr netip.Addr
	conn *packet.Conn
}

// openStation opens an interface in a network namespace. Its frames have the node's mark, which a pod with CAP_NET_RAW can set too.
func (w *world) openStation(netns, ifname string, mac net.HardwareAddr, addr netip.Addr) *station {
	w.t.Helper()
	s := w.openStationIn(w.Lab.NetnsPath(netns), ifname, mac, addr)
	w.setMark(s, rawlink.NodeMark)
	return s
}

// setMark sets the packet mark of the frames that a station sends from now on.
func (w *world) setMark(s *station, mark int) {
	w.t.Helper()
	raw, err := s.conn.SyscallConn()
	w.must(err)
	w.must(raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, mark) }))
	w.must(err)
}

// openStationIn opens an interface in the network namespace at a path.
func (w *world) openStationIn(path, ifname string, mac net.HardwareAddr, addr netip.Addr) *station {
	w.t.Helper()
	s := &station{mac: mac, addr: addr}
	w.must(ns.WithNetNSPath(path, func(ns.NetNS) error {
		ifi, err := net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		if s.conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil); err != nil {
			return err
		}
		raw, err := s.conn.SyscallConn()
		if err != nil {
			return err
		}
		// The default buffer holds some 200 frames, and a test may not read for a while.
		var set error
		err = raw.Control(func(fd uintptr) {
			set = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20)
			if errors.Is(set, unix.EPERM) { // In a rootless container, net.core.rmem_max is the limit.
				set = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 16<<20)
			}
		})
		return errors.Join(err, set)
	}))
	w.t.Cleanup(func() { s.conn.Close() })
	return s
}

// flow is one packet's protocol and ports.
type flow struct {
	protocol       byte
	source, target uint16
}

// markerTimeout is how long a frame may take to arrive.
const markerTimeout = 30 * time.Second

// exchangeMarker sends a marker, and waits for it at the other end. A marker is a frame that nothing filters: here, an
// ARP request for an unused address, a new one each time. count is called for each frame that arrives before the
// marker.
func (w *world) exchangeMarker(from, to *station, count func(frame []byte)) {
	w.t.Helper()
	w.marks++
	request := from.arpRequest(netip.AddrFrom4([4]byte{198, 18, byte(w.marks >> 8), byte(w.marks)}))
	send := func() { w.send(from, broadcast, request) }
	send()
	if !w.waitForMarker(to, send, func(frame []byte) bool { return bytes.HasPrefix(frame, request) }, count) {
		w.t.Fatalf("not even ARP arrives at %s from %s", to.addr, from.addr)
	}
}

// waitForMarker waits for a frame that the function is recognizes as the marker, and reports whether one has arrived.
// Each second it calls the function again, which must resend the marker, since a busy machine can lose a frame. It
// calls look for each frame that arrives before the marker.
func (w *world) waitForMarker(at *station, again func(), is func(frame []byte) bool, look func(frame []byte)) bool {
	w.t.Helper()
	next := time.Now().Add(time.Second)
	for deadline := time.Now().Add(markerTimeout); time.Now().Before(deadline); {
		frame := w.receive(at, next)
		switch {
		case frame == nil:
			again()
			next = time.Now().Add(time.Second)
		case is(frame):
			return true
		default:
			look(frame)
		}
	}
	return false
}

func (w *world) send(from *station, to net.HardwareAddr, frame []byte) {
	w.t.Helper()
	_, err := from.conn.WriteTo(frame, &packet.Addr{HardwareAddr: to})
	if !errors.Is(err, unix.ENOBUFS) { // a filter on the interface has dropped the frame
		w.must(err)
	}
}

// receive returns the next frame; nil if none arrives in time.
func (w *world) receive(s *station, before time.Time) []byte {
	w.t.Helper()
	w.must(s.conn.SetReadDeadline(before))
	frame := make([]byte, 2048)
	n, _, err := s.conn.ReadFrom(frame)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		return nil
	}
	w.must(err)
	return frame[:n]
}

// assertOnlyAllowedArrive sends frames. Exactly those whose names begin with "allowed" must arrive.
func (w *world) assertOnlyAllowedArrive(from, to *station, frames map[string][]byte) {
	w.t.Helper()
	allowed := slices.DeleteFunc(slices.Sorted(maps.Keys(frames)), func(name string) bool { return !strings.HasPrefix(name, "allowed") })
	w.exchangeMarker(from, to, func([]byte) {})
	marker := from.arpRequest(netip.MustParseAddr("198.19.0.1"))
	got := w.sendAndCollect(from, frames, marker, map[string]*station{"receiver": to}, func(string, []byte) {}, allowed...)
	if !slices.Equal(got["receiver"], allowed) {
		w.t.Errorf("%s gets from %s the frames %q, want %q", to.addr, from.addr, got["receiver"], allowed)
	}
}

// receiveUntilMarker returns the frames that a station has received before a marker, which another one sends now.
func (w *world) receiveUntilMarker(from, at *station) (frames [][]byte) {
	w.t.Helper()
	w.marks++
	marker := udpFrame(at.mac, from.mac, from.addr, at.addr, [2]uint16{9, 9}, fmt.Sprint("marker ", w.marks))
	send := func() { w.send(from, at.mac, marker) }
	send()
	isMarker := func(frame []byte) bool { return bytes.Equal(frame, marker) }
	if !w.waitForMarker(at, send, isMarker, func(frame []byte) { frames = append(frames, frame) }) {
		w.t.Fatal("the marker does not arrive")
	}
	return frames
}

func stationMAC(n byte) net.HardwareAddr { return net.HardwareAddr{2, 0x57, 0, 0, 0, n} }

// keepSending sends a frame twice a second.
func (w *world) keepSending(from *station, frame []byte) (stop func()) {
	ctx, stop := context.WithCancel(w.t.Context())
	go func() {
		for backoff.Sleep(ctx, time.Second/2) == nil {
			_, _ = from.conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}) // a filter may drop it
		}
	}()
	return stop
}

func (w *world) waitForFrame(from, to *station, frame []byte) {
	w.t.Helper()
	send := func() { w.send(from, frame[:6], frame) }
	if !w.waitForMarker(to, send, func(got []byte) bool { return bytes.Equal(got, frame) }, func([]byte) {}) {
		w.t.Fatal("the frame doesn't arrive after the remedy")
	}
}
