// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// Port is a guest's port.
type Port struct {
	// Key is the caller's name for the port.
	Key string
	// Interface is the host's end of the port, in the process's network namespace: a
	// veth, or a VF's representor.
	Interface string
	// MAC is the guest's MAC address.
	MAC net.HardwareAddr
	// IPv6 says that the guest may have IPv6. Other hosts' advertisements are then watched, too.
	IPv6 bool
	// OnlyVirtualMAC says that nothing is of interest but frames from virtual MAC addresses of VRRP, and the
	// packets that Sources asks for.
	OnlyVirtualMAC bool
	// FurtherMACs are other MAC addresses that the guest may send from. Their frames are ignored.
	FurtherMACs []net.HardwareAddr
	// Sources, unless it is nil, returns the addresses that the guest is expected to send from now. Packets from other
	// addresses are reported as Forwarded, but only in the families that the result has. It is called every few seconds,
	// and before such a report.
	Sources func() []netip.Prefix
	// HearsClients says that the guest may have stations, whose first messages are reported as NewClient.
	HearsClients bool
	// IsStation says that MAC is that of a station. The frames from all other MAC addresses are ignored.
	IsStation bool
	// IgnoresOtherClients says that the guest may serve or relay DHCP. Its messages about other clients are ignored, so that
	// they don't use up the quota of its own.
	IgnoresOtherClients bool

	// stations are the MAC addresses of the last Watcher.SetStations.
	stations []net.HardwareAddr
}

func (p Port) check() error {
	if p.Key == "" || p.Interface == "" {
		return errors.New("port without key or interface")
	}
	if len(p.MAC) != 6 || p.MAC[0]&1 != 0 {
		return fmt.Errorf("port %s: %q is not a unicast Ethernet address", p.Key, p.MAC)
	}
	for _, mac := range p.FurtherMACs {
		if len(mac) != 6 {
			return fmt.Errorf("port %s: %q is not an Ethernet address", p.Key, mac)
		}
	}
	return nil
}

const (
	// quotaRate and quotaBurst limit the frames of each class of a port, per second and at once. A
	// guest needs far fewer for its own address, and the node can easily afford them.
	quotaRate  = 20
	quotaBurst = 50
	// mutedFor is how long the filter blocks a kind of frames that has exceeded its rate limit.
	mutedFor = time.Second
	// missedFor is how long the guest's duplicate address probes are ignored after answers to them may have been
	// missed. It is longer than mutedFor, and longer than frames wait to be read.
	missedFor = 2 * time.Second
	// goneInterval is how often to check whether an interface that went down is gone.
	goneInterval = time.Second
	// frameSize is large enough for any DHCP message that Ethernet carries.
	frameSize = 2048
)

// portSocket is the packet socket that watches a port. Only one goroutine uses it.
type portSocket struct {
	Port
	file     *os.File // wraps fd, so that the runtime can wait for it
	fd       int
	listener frameInterpreter
	quotas   map[frameClass]*rate.Limiter
	// enabled holds the classes that the filter lets pass. muted maps each temporarily blocked class to the time when
	// it is enabled again.
	enabled   frameClass
	muted     map[frameClass]time.Time
	discarded uint64
	// missed is when answers to the guest's duplicate address probes may last have been missed.
	missed time.Time
	// checkGone is when to check whether the interface is gone, or zero unless it is down.
	checkGone  time.Time
	forwarding sampler.Forwarding
	// nextStations is set by other goroutines, and nil unless Port.stations has to change.
	nextStations atomic.Pointer[[]net.HardwareAddr]
}

func openPortSocket(p Port) (*portSocket, error) {
	enabled := allClasses
	if !p.IPv6 {
		enabled &^= announcements
	}
	if p.OnlyVirtualMAC {
		enabled = virtualMACs
	}
	if p.IsStation {
		enabled = stationClasses
	}
	fd, err := ether.OpenPacketSocket(p.Interface, receiveBuffer, portFilter(p, enabled))
	if err != nil {
		return nil, err
	}
	t := &portSocket{Port: p, file: os.NewFile(uintptr(fd), p.Interface), fd: fd, enabled: enabled, listener: frameInterpreter{mac: p.MAC, further: p.FurtherMACs}, muted: map[frameClass]time.Time{}, quotas: map[frameClass]*rate.Limiter{}}
	t.listener.hearsClients = p.HearsClients
	for c := frameClass(1); c < allClasses; c <<= 1 {
		t.quotas[c] = rate.NewLimiter(quotaRate, quotaBurst)
	}
	return t, nil
}

// setReadDeadline makes the next read return when runTimers has something to do.
func (t *portSocket) setReadDeadline(now time.Time) error {
	at := t.nextTimerTime()
	if !at.IsZero() {
		at = time.Now().Add(at.Sub(now)) // deadlines go by the runtime's clock
	}
	return t.file.SetReadDeadline(at)
}

// readFrame waits for a frame, and reports what the frame means.
func (t *portSocket) readFrame(clock func() time.Time, buf []byte, report func(Sighting)) error {
	n, toGuest, err := receive(t.file, buf)
	now := clock()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, unix.EINTR):
		return nil
	case errors.Is(err, unix.ENETDOWN):
		t.checkGone = now // it may be about to be removed, or come up again
		return nil
	case err != nil:
		return err
	}
	c := t.listener.classify(buf[:n], toGuest)
	if lost := lostFrames(t.fd); lost > 0 {
		t.discarded += lost
		t.reportMissedDADAnswers(now, report)
		t.noteBufferOverflow(now, c)
	}
	if t.enabled&c == 0 || !t.quotas[c].AllowN(now, 1) {
		t.discarded++
		if c == announcements {
			t.reportMissedDADAnswers(now, report)
		}
		if c == messages {
			t.listener.markGuestSuspect(now)
		}
		return t.mute(now, c)
	}
	seen := t.listener.interpretFrame(now, buf[:n], toGuest)
	switch seen := seen.(type) {
	case ARP:
		t.forwarding.NoteClaim(seen.Sender)
	case Neighbor:
		t.forwarding.NoteClaim(seen.Addr)
	}
	if asks, ok := seen.(Neighbor); seen == nil || ok && asks.Tentative && now.Sub(t.missed) < missedFor {
		return nil // the probe may be older than the answer that was missed
	}
	report(seen)
	return nil
}

// reportMissedDADAnswers records and reports that answers to the guest's duplicate address probes may have been missed.
func (t *portSocket) reportMissedDADAnswers(now time.Time, report func(Sighting)) {
	t.missed = now
	report(Taken{})
}

// noteBufferOverflow records that the receive buffer overflowed while frames of class c were queued. The guest may have
// used that to hide a message, unless other hosts have filled the buffer.
func (t *portSocket) noteBufferOverflow(now time.Time, c frameClass) {
	if c != announcements {
		t.listener.markGuestSuspect(now)
	}
}

// mute makes the socket's filter block a kind of frames for mutedFor, unless it does so already.
func (t *portSocket) mute(now time.Time, c frameClass) error {
	if t.enabled&c == 0 {
		return nil
	}
	t.enabled &^= c
	t.muted[c] = now.Add(mutedFor)
	return ether.AttachFilter(t.fd, portFilter(t.Port, t.enabled))
}

// runTimers checks whether the interface is gone, and unblocks the kinds of frames that exceeded their rate limit when
// their time is up. It returns false if the interface is gone.
func (t *portSocket) runTimers(now time.Time, report func(Sighting)) (there bool, err error) {
	if !t.checkGone.IsZero() && !now.Before(t.checkGone) {
		if interfaceGone(t.fd) {
			report(Gone{})
			return false, nil
		}
		t.checkGone = now.Add(goneInterval)
	}
	for c, until := range t.muted {
		if now.Before(until) {
			continue
		}
		if err := ether.AttachFilter(t.fd, portFilter(t.Port, t.enabled|c)); err != nil {
			t.muted[c] = now.Add(mutedFor)
			return true, err
		}
		delete(t.muted, c)
		t.enabled |= c
		if c == virtualMACs {
			continue // the first such frame has already been reported
		}
		lost := lostFrames(t.fd)
		if lost > 0 {
			t.noteBufferOverflow(now, c)
		}
		if lost > 0 || c == announcements {
			t.reportMissedDADAnswers(now, report)
		}
		report(Overrun{Class: c.String(), Discarded: t.discarded + lost})
		t.discarded = 0
	}
	return true, nil
}

// nextTimerTime returns when runTimers has something to do, or the zero Time if that never happens.
func (t *portSocket) nextTimerTime() time.Time {
	at := t.checkGone
	for _, until := range t.muted {
		at = earlier(at, until)
	}
	return at
}

// earlier returns the earlier of two times, where the zero Time stands for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// receiveBuffer is the size in bytes of a port's receive buffer. The kernel doubles it,
// which is enough for about a hundred frames.
const receiveBuffer = 64 << 10

// receive waits for a frame, and reports whether the frame was on its way to the guest.
func receive(socket *os.File, buf []byte) (n int, toGuest bool, err error) {
	conn, err := socket.SyscallConn()
	if err != nil {
		return 0, false, err
	}
	var from unix.Sockaddr
	var failed error
	err = conn.Read(func(fd uintptr) bool {
		n, from, failed = unix.Recvfrom(int(fd), buf, 0)
		return !errors.Is(failed, unix.EAGAIN)
	})
	err = cmp.Or(err, failed)
	if err != nil {
		return 0, false, err
	}
	link, ok := from.(*unix.SockaddrLinklayer)
	return n, ok && link.Pkttype == unix.PACKET_OUTGOING, nil
}

// interfaceGone reports whether the socket's interface was removed, or moved to another
// network namespace. The kernel then unbinds the socket for good.
func interfaceGone(fd int) bool {
	name, err := unix.Getsockname(fd)
	link, ok := name.(*unix.SockaddrLinklayer)
	return err == nil && ok && link.Ifindex <= 0
}

// lostFrames returns how many frames were lost to a full buffer since the last call.
func lostFrames(fd int) uint64 {
	stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return uint64(stats.Drops)
}
