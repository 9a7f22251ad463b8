// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sampler samples the packets that a port sends from unexpected addresses.
//
// Each port has a socket for samples alone, so that they can't crowd out the DHCP messages that the node has to see. Its
// filter drops the expected sources and those that were sampled lately, and all packets once a limit is reached. So a flood
// costs the process a few reads a second, and no memory.
package sampler

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// A source is sampled once within a window, and at most maxSamples sources are.
	window     = 10 * time.Second
	maxSamples = 32
	// refreshInterval is the longest time between two calls of Port.Expected.
	refreshInterval = 5 * time.Second
	// reportDelay is how long a sample waits, so that the caller has read the earlier frames from its other sockets.
	reportDelay = 50 * time.Millisecond
	// receiveBuffer is the size in bytes of the socket's receive buffer.
	receiveBuffer = 64 << 10
)

// Port is the port of a pod or guest.
type Port struct {
	// Interface is the node's end of the port, in the process's network namespace.
	Interface string
	// MAC is the address whose frames are sampled.
	MAC net.HardwareAddr
	// Expected returns the source addresses that are of no interest now. The kernel drops their packets.
	Expected func() []netip.Prefix
}

// Sample describes a packet. It never has any payload.
type Sample struct {
	Source netip.Addr
}

// Run calls report with samples of the IP packets that a port sends from unexpected addresses, except for DHCPv4 and neighbor
// discovery. A source may have become expected by then. Run returns nil when ctx ends.
func Run(ctx context.Context, p Port, report func(Sample)) error {
	if len(p.MAC) != 6 {
		return fmt.Errorf("sample interface %s: %q is not an Ethernet address", p.Interface, p.MAC)
	}
	fd, err := ether.OpenPacketSocket(p.Interface, receiveBuffer, []bpf.Instruction{drop})
	if err != nil {
		return fmt.Errorf("sample interface %s: %w", p.Interface, err)
	}
	s := &socket{Port: p, file: os.NewFile(uintptr(fd), p.Interface)}
	s.attach = func(filter []bpf.Instruction) error { return ether.AttachFilter(fd, filter) }
	defer s.file.Close()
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
	// sampled are the sources of the window that ends at windowEnd.
	sampled   []netip.Prefix
	windowEnd time.Time
}

// sampleUntilRefresh reports samples for one refreshInterval.
func (s *socket) sampleUntilRefresh(ctx context.Context, report func(Sample)) error {
	now := time.Now()
	if !now.Before(s.windowEnd) {
		s.sampled = nil
		s.windowEnd = now.Add(window)
	}
	if err := errors.Join(s.updateFilter(), s.file.SetReadDeadline(now.Add(refreshInterval))); err != nil {
		return err
	}
	frame := make([]byte, sampleSize)
	for ctx.Err() == nil {
		n, err := s.file.Read(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENETDOWN) { // the interface may come up again
			return err
		}
		source := sourceOf(frame[:n])
		if !source.IsValid() || len(s.sampled) >= maxSamples || covers(s.sampled, source) {
			continue // an earlier filter has accepted the packet
		}
		s.sampled = append(s.sampled, netip.PrefixFrom(source, source.BitLen()))
		if err := s.updateFilter(); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, reportDelay); err != nil {
			return err
		}
		report(Sample{Source: source})
	}
	return nil
}

// updateFilter makes the kernel drop all packets that would not be sampled.
func (s *socket) updateFilter() error {
	filter := slices.Concat(dropOutgoingAndTagged(), sourceFilter(s.MAC, s.Expected(), s.sampled))
	if slices.Equal(filter, s.filter) {
		return nil
	}
	err := s.attach(filter)
	if errors.Is(err, unix.ENOMEM) {
		// The old and the new filter together exceed net.core.optmem_max, which is 20 KiB on older kernels. Sampling pauses
		// until a refresh finds room, at the latest when the window ends.
		filter = []bpf.Instruction{drop}
		err = s.attach(filter)
	}
	s.filter = filter
	return err
}

func covers(prefixes []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(addr) })
}
