// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sampler samples the frames of a port that its list of addresses doesn't allow.
//
// Each port has a socket for samples alone, so that they can't crowd out the DHCP messages that the node has to see. Its
// filter ignores allowed frames, senders that were sampled often enough, and all frames once there are too many senders. So
// the work and the memory that a flood costs are bounded.
//
// For a port in audit mode, it also learns the MAC addresses behind it (learn.go).
package sampler

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// Within a window, up to framesPerSender frames of each of maxSenders senders are sampled.
	window          = 10 * time.Second
	framesPerSender = 20
	maxSenders      = 32
	// refreshInterval is the longest time between two calls of Port.Allowed.
	refreshInterval = 5 * time.Second
	// reportDelay is how long a sender's first sample waits, so that the caller has read the earlier frames from its other sockets.
	reportDelay = 50 * time.Millisecond
	// receiveBuffer is the size in bytes of the socket's receive buffer.
	receiveBuffer = 64 << 10
	// maxPrefixes is the length to which each list of Allowed is cut for the filter. While the kernel has no room for the filter,
	// that length is halved, down to minPrefixes.
	maxPrefixes, minPrefixes = 512, 2
)

// Port is the port of a pod or guest.
type Port struct {
	// Interface is the node's end of the port, in the process's network namespace.
	Interface string
	// Allowed returns what the port may send now.
	Allowed func() Allowed
	// Inbound samples the packets that the port receives for other IP addresses than its own, and not those that it sends.
	Inbound bool
	// Paused, if it is set, is called when too many senders make the sampler ignore all frames for up to 10 seconds.
	Paused func()
}

// Run calls report with samples of the frames that a port may not send. They may have become allowed by then. isFirst is set for
// one sample of a sender in 10 seconds. Run returns nil when ctx ends.
func Run(ctx context.Context, p Port, report func(s Sample, isFirst bool)) error {
	fd, err := ether.OpenPacketSocket(p.Interface, receiveBuffer, []bpf.Instruction{ignore})
	if err != nil {
		return fmt.Errorf("sample interface %s: %w", p.Interface, err)
	}
	s := &socket{Port: p, file: os.NewFile(uintptr(fd), p.Interface)}
	s.attach = func(filter []bpf.Instruction) error { return ether.AttachFilter(fd, filter) }
	defer s.file.Close()
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1); err != nil {
		return fmt.Errorf("sample interface %s: ask for VLAN tags: %w", p.Interface, err)
	}
	if !p.Inbound {
		_ = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1) // it only saves the kernel a copy for the filter
	}
	stop := context.AfterFunc(ctx, func() { _ = s.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	for ctx.Err() == nil {
		if err := s.sampleUntilRefresh(ctx, report); err != nil && ctx.Err() == nil {
			return fmt.Errorf("sample interface %s: %w", p.Interface, err)
		}
	}
	return nil
}

// socket is the packet socket that samples a port.
type socket struct {
	Port
	file *os.File
	// attach replaces the socket's filter. filter is the present one.
	attach func([]bpf.Instruction) error
	filter []bpf.Instruction
	// allowed is what the filter was made from, and halvings counts how often its lists were too long.
	allowed  Allowed
	halvings int
	// sampled counts the frames in the window that ends at windowEnd. muted lists the senders that have reached their limit.
	sampled   map[sender]int
	muted     []sender
	windowEnd time.Time
}

// sampleUntilRefresh reports samples for one refreshInterval.
func (s *socket) sampleUntilRefresh(ctx context.Context, report func(Sample, bool)) error {
	now := time.Now()
	if !now.Before(s.windowEnd) {
		s.sampled = map[sender]int{}
		s.muted = nil
		s.windowEnd = now.Add(window)
	}
	if err := errors.Join(s.updateFilter(), s.file.SetReadDeadline(now.Add(refreshInterval))); err != nil {
		return err
	}
	frame := make([]byte, sampleSize)
	for ctx.Err() == nil {
		n, vlan, err := s.receive(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENETDOWN) { // the interface may come up again
			return err
		}
		if n < ether.HeaderLen {
			continue
		}
		if err := s.take(ctx, frame[:n], vlan, report); err != nil {
			return err
		}
	}
	return nil
}

// take reports a frame, and changes the filter if the frame reaches a limit.
func (s *socket) take(ctx context.Context, frame []byte, vlan int, report func(Sample, bool)) error {
	sample, from := parse(frame, vlan)
	if len(s.sampled) >= maxSenders || s.sampled[from] >= framesPerSender {
		return nil // an earlier filter has accepted the frame
	}
	s.sampled[from]++
	isFirst := s.sampled[from] == 1
	if isFirst {
		if err := backoff.Sleep(ctx, reportDelay); err != nil {
			return err
		}
	}
	if !s.allowed.Allows(sample) { // the filter may lack some of the port's addresses
		report(sample, isFirst)
	}
	if s.sampled[from] == framesPerSender {
		s.muted = append(s.muted, from)
	} else if len(s.sampled) < maxSenders {
		return nil
	}
	return s.updateFilter()
}

// receive waits for a frame, and returns its length and its VLAN ID.
func (s *socket) receive(frame []byte) (n, vlan int, err error) {
	var details unix.TpacketAuxdata
	control := make([]byte, unix.CmsgSpace(binary.Size(details)))
	n, _, err = receiveFrame(s.file, frame, control)
	if err != nil {
		return 0, 0, err
	}
	_, err = binary.Decode(control[unix.CmsgLen(0):], binary.NativeEndian, &details)
	if details.Status&unix.TP_STATUS_VLAN_VALID == 0 {
		return n, untagged, err
	}
	return n, int(details.Vlan_tci & vlanIDMask), err
}

// receiveFrame waits for a frame on a packet socket.
func receiveFrame(file *os.File, frame, control []byte) (n int, from unix.Sockaddr, err error) {
	conn, err := file.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	var failed error
	err = conn.Read(func(fd uintptr) bool {
		n, _, _, from, failed = unix.Recvmsg(int(fd), frame, control, 0)
		return !errors.Is(failed, unix.EAGAIN)
	})
	return n, from, cmp.Or(err, failed)
}

// updateFilter makes the kernel ignore all frames that would not be sampled.
func (s *socket) updateFilter() error {
	filter := program{ignore}
	if len(s.sampled) < maxSenders {
		s.allowed = s.Allowed()
		build := Allowed.filter
		if s.Inbound {
			build = Allowed.inboundFilter
		}
		filter = build(s.allowed.shortened(maxPrefixes>>s.halvings), s.muted)
	} else {
		s.notePause()
	}
	if slices.Equal(filter, s.filter) {
		return nil
	}
	var err error = unix.ENOMEM
	if len(filter) <= unix.BPF_MAXINSNS {
		err = s.attach(filter)
	}
	if !errors.Is(err, unix.ENOMEM) {
		s.filter = filter
		return err
	}
	if len(s.muted) > 0 || len(s.filter) > 1 {
		// The old and the new filter together exceed net.core.optmem_max, which is 20 KiB on older kernels. Sampling pauses
		// until a refresh finds room, at the latest when the window ends.
		s.notePause()
		s.filter = program{ignore}
		return s.attach(s.filter)
	}
	if maxPrefixes>>s.halvings == minPrefixes {
		return fmt.Errorf("the filter for the port's addresses exceeds net.core.optmem_max: %w", err)
	}
	s.halvings++
	return s.updateFilter()
}

func (s *socket) notePause() {
	if s.Paused != nil {
		s.Paused()
	}
}

func covers(prefixes []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(addr) })
}
