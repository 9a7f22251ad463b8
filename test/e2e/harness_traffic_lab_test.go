//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// sendAndCollect sends frames, and then a marker that nothing filters. It returns which frames each receiver got. It
// recognizes a frame by its last bytes, which a router doesn't change. It calls look for every frame that a
// receiver got. A switch may reorder frames that it gets at the same time, so the marker is sent again when it
// has arrived. On the kernel's datapath, a marker whose flows are cached can overtake a frame at each of the frame's
// upcalls. So the markers also go on until every receiver has the frames that awaited names.
func (w *world) sendAndCollect(from *station, frames map[string][]byte, marker []byte, receivers map[string]*station, look func(name string, frame []byte), awaited ...string) map[string][]string {
	w.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(frames)) {
		w.send(from, frames[name][:6], frames[name])
	}
	got := map[string][]string{}
	send := func() { w.send(from, broadcast, marker) }
	round := func() {
		send()
		for name, r := range receivers {
			if !w.waitForMarker(r, send, func(frame []byte) bool { return bytes.Equal(frame, marker) }, func(frame []byte) {
				look(name, frame)
				for what, sent := range frames {
					if bytes.HasSuffix(frame, sent[len(sent)-20:]) {
						got[name] = append(got[name], what)
					}
				}
			}) {
				w.t.Fatalf("%s: nothing at all arrives", name)
			}
		}
	}
	poll.Within(w.t, markerTimeout, func() error {
		round()
		for name := range receivers {
			for _, what := range awaited {
				if !slices.Contains(got[name], what) {
					w.t.Logf("the marker has reached %s before %s", name, what)
					return fmt.Errorf("%s doesn't get %s", name, what)
				}
			}
		}
		return nil
	})
	round()
	for name, r := range receivers {
		if stats, err := r.conn.Stats(); err != nil || stats.Drops > 0 {
			w.t.Errorf("%s: frames are missing: %+v, %v", name, stats, err)
		}
		slices.Sort(got[name])
	}
	return got
}

// startFlood sends up to 4000 frames a second until stop is called, and at least as many frames as least says.
func (s *station) startFlood(least int, frame func(n int) []byte) (stop func() error) {
	ended, result := make(chan struct{}), make(chan error, 1)
	go func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-ended:
				if n >= least {
					result <- nil
					return
				}
			default:
			}
			if n%4 == 0 {
				<-tick.C
			}
			_, err := s.conn.WriteTo(frame(n), &packet.Addr{HardwareAddr: broadcast})
			if err != nil && !errors.Is(err, syscall.ENOBUFS) { // with ENOBUFS, a rate limit has dropped the frame
				result <- err
				return
			}
		}
	}()
	return func() error {
		close(ended)
		return <-result
	}
}

// waitForTraffic waits until each kind of traffic passes or is dropped, as want says. The keys of want have the form
// "from>to service". It checks everything a second time when OVN has applied the last change, since some results may
// have been the same before that change.
func (w *world) waitForTraffic(step string, stations map[string]*station, want map[string]bool) {
	w.t.Helper()
	for range 2 {
		for what, allowed := range want {
			ends, service, _ := strings.Cut(what, " ")
			from, to, _ := strings.Cut(ends, ">")
			w.eventually(func() string {
				if why := w.probe(stations[from], stations[to], service, allowed); why != "" {
					return fmt.Sprintf("%s: %s: %s", step, what, why)
				}
				return ""
			})
		}
		w.nbctl("--wait=hv", "sync")
	}
}

// waitForDatagrams waits until all frames of each datagram have arrived.
func (w *world) waitForDatagrams(when string, from, to *station, datagrams []disguise.Datagram) {
	w.t.Helper()
	for _, d := range datagrams {
		missing := slices.Clone(d.Frames)
		complete := func(got []byte) bool {
			missing = slices.DeleteFunc(missing, func(sent []byte) bool { return bytes.HasSuffix(got, sent[len(sent)-20:]) })
			return len(missing) == 0
		}
		w.sendDatagram(from, d)
		if !w.waitForMarker(to, func() { w.sendDatagram(from, d) }, complete, func([]byte) {}) {
			w.t.Fatalf("%s: %s: %d frames don't arrive", when, d.Name, len(missing))
		}
	}
}

// assertDatagramsDropped checks that each datagram's first frame is dropped.
func (w *world) assertDatagramsDropped(when string, from, to *station, datagrams []disguise.Datagram) {
	w.t.Helper()
	for _, d := range datagrams {
		w.sendDatagram(from, d)
	}
	marker := udpFrame(broadcast, from.mac, from.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", crc32.ChecksumIEEE([]byte(when))))
	w.sendAndCollect(from, nil, marker, map[string]*station{"receiver": to}, func(_ string, got []byte) {
		for _, d := range datagrams {
			if first := d.Frames[0]; bytes.HasSuffix(got, first[len(first)-20:]) {
				w.t.Errorf("%s: %s arrives", when, d.Name)
			}
		}
	})
}

func (w *world) sendDatagram(from *station, d disguise.Datagram) {
	w.t.Helper()
	for _, frame := range d.Frames {
		w.send(from, frame[:6], frame)
	}
}

// probe sends some packets of a service ("tcp/80"), and then markers that nothing filters. It counts the
// packets that arrive before the markers. If TCP is to pass, the kernel at the other end must also answer.
// probe describes what differs from want; "" if nothing does.
func (w *world) probe(from, to *station, service string, want bool) string {
	w.t.Helper()
	f := flow{unix.IPPROTO_TCP, 20000 + w.probed*probePackets, 0}
	w.probed++
	protocol, port, _ := strings.Cut(service, "/")
	if protocol == "udp" {
		f.protocol = unix.IPPROTO_UDP
	}
	target, err := strconv.ParseUint(port, 10, 16)
	w.must(err)
	f.target = uint16(target)
	// Each packet opens a connection of its own: OVS 3.1 crashes if one is opened again after a RST.
	var flows []flow
	for range probePackets {
		w.send(from, to.mac, from.packet(to, f))
		flows = append(flows, f)
		f.source++
	}
	arrived := 0
	count := func(frame []byte) {
		for _, f := range flows {
			if isPacket(frame, from.addr, to.addr, f) {
				arrived++
			}
		}
	}
	// A switch may reorder frames that it gets at the same time, so a second marker
	// follows when the first one has arrived.
	w.exchangeMarker(from, to, count)
	w.exchangeMarker(from, to, count)
	deadline := time.Now().Add(markerTimeout)
	switch {
	case want && arrived < probePackets, !want && arrived > 0:
		return fmt.Sprintf("%d of %d packets arrive", arrived, probePackets)
	case want && f.protocol == unix.IPPROTO_TCP:
		back := flow{f.protocol, f.target, flows[probePackets-1].source}
		for !isPacket(w.receive(from, deadline), to.addr, from.addr, back) {
			if time.Now().After(deadline) {
				return "nothing comes back"
			}
		}
	}
	return ""
}

// probePackets is the number of packets in a probe.
const probePackets = 3

// probeTOS sends a packet to another node, through the physical network. It describes how the packet's TOS
// differs from tos; "" if it doesn't.
func (w *world) probeTOS(from, to *station, tos byte) string {
	w.t.Helper()
	f := flow{unix.IPPROTO_UDP, 20000 + w.probed*probePackets, 53}
	w.probed++
	w.send(from, to.mac, from.packet(to, f))
	got := -1
	count := func(frame []byte) {
		if isPacket(frame, from.addr, to.addr, f) {
			got = int(frame[15])
		}
	}
	w.exchangeMarker(from, to, count)
	w.exchangeMarker(from, to, count)
	// On the kernel's datapath, both markers can use a cached flow, and overtake a packet that waits for ovs-vswitchd.
	deadline := time.Now().Add(time.Second)
	for got < 0 && time.Now().Before(deadline) {
		count(w.receive(to, deadline))
	}
	if got != int(tos) {
		return fmt.Sprintf("TOS of a packet from %s is %#x, not %#x (-1: it does not arrive)", from.addr, got, tos)
	}
	return ""
}

// measureRate sends more than a rate limit allows for some time. It returns the
// rate at which frames arrive, in kbit/s.
func (w *world) measureRate(from, to *station, duration time.Duration) float64 {
	w.t.Helper()
	f := flow{unix.IPPROTO_UDP, 20000 + w.probed*probePackets, 9} // late frames of an earlier call must not count
	w.probed++
	frame := from.packet(to, f)
	frame = append(frame[:34], slices.Concat(frame[34:38], []byte{0x04, 0, 0, 0}, make([]byte, 1024-8))...)
	binary.BigEndian.PutUint16(frame[16:], 20+1024)
	copy(frame[24:26], []byte{0, 0})
	binary.BigEndian.PutUint16(frame[24:], checksum(frame[14:34]))
	var g errgroup.Group
	start := time.Now()
	g.Go(func() error {
		tick := time.NewTicker(time.Millisecond) // 8.5 Mbit/s
		defer tick.Stop()
		for sent := range duration.Milliseconds() {
			if sent > time.Since(start).Milliseconds() { // otherwise a busy machine has to catch up
				<-tick.C
			}
			if _, err := from.conn.WriteTo(frame, &packet.Addr{HardwareAddr: to.mac}); err != nil {
				return err
			}
		}
		return nil
	})
	passed := 0
	for end := start.Add(duration); time.Now().Before(end); {
		if got := w.receive(to, end); isPacket(got, from.addr, to.addr, f) {
			passed += len(got)
		}
	}
	w.must(g.Wait())
	return float64(passed) * 8 / 1000 / duration.Seconds()
}
