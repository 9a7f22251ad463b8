// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// socketQueue is how many frames a socket holds.
const socketQueue = 256

// socket is a packet socket. It implements rawlink.Socket and watcher.Socket.
type socket struct {
	on *netInterface
	// changed wakes the readers.
	changed *sync.Cond
	// filters has the program for outgoing frames under true, and that for incoming ones under false.
	filters         map[bool]*bpf.VM
	ignoresOutgoing bool
	queue           []Frame
	lost            uint64
	deadline        time.Time
	isClosed        bool
}

// openSocket returns a socket that receives nothing until it has a filter.
func (i *netInterface) openSocket(withOutgoing bool) *socket {
	s := &socket{on: i, changed: sync.NewCond(&i.segment.mu), ignoresOutgoing: !withOutgoing}
	i.segment.locked(func() { i.sockets = append(i.sockets, s) })
	return s
}

func (s *socket) SetFilter(filter []bpf.Instruction) error {
	incoming, err := loadFilter(filter, unix.PACKET_HOST)
	if err != nil {
		return err
	}
	outgoing, err := loadFilter(filter, unix.PACKET_OUTGOING)
	if err != nil {
		return err
	}
	s.on.segment.locked(func() { s.filters = map[bool]*bpf.VM{false: incoming, true: outgoing} })
	return nil
}

// loadFilter replaces the extensions of Linux, which package bpf doesn't run, with their values for an untagged frame.
func loadFilter(filter []bpf.Instruction, packetType uint32) (*bpf.VM, error) {
	values := map[bpf.Extension]uint32{bpf.ExtType: packetType, bpf.ExtVLANTagPresent: 0, bpf.ExtVLANTag: 0, bpf.ExtInterfaceIndex: 1}
	filter = slices.Clone(filter)
	for i, instruction := range filter {
		load, isExtension := instruction.(bpf.LoadExtension)
		if value, isKnown := values[load.Num]; isExtension && isKnown {
			filter[i] = bpf.LoadConstant{Dst: bpf.RegA, Val: value}
		}
	}
	return bpf.NewVM(filter)
}

func (s *socket) offer(frame []byte, isOutgoing bool) {
	if s.filters == nil || isOutgoing && s.ignoresOutgoing {
		return
	}
	length, err := s.filters[isOutgoing].Run(frame)
	switch {
	case err != nil:
		panic(fmt.Sprint("the simulation can't run a socket's filter: ", err))
	case length == 0:
	case len(s.queue) == socketQueue:
		s.lost++
	default:
		s.queue = append(s.queue, Frame{Bytes: frame[:min(length, len(frame))], IsOutgoing: isOutgoing})
		s.changed.Broadcast()
	}
}

func (s *socket) ReadFrame(buf []byte) (n int, isOutgoing bool, err error) {
	s.on.segment.mu.Lock()
	defer s.on.segment.mu.Unlock()
	for {
		switch {
		case s.isClosed:
			return 0, false, os.ErrClosed
		case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return 0, false, os.ErrDeadlineExceeded
		case len(s.queue) > 0:
			next := s.queue[0]
			s.queue = s.queue[1:]
			return copy(buf, next.Bytes), next.IsOutgoing, nil
		}
		s.changed.Wait()
	}
}

func (s *socket) Read(buf []byte) (int, error) {
	n, _, err := s.ReadFrame(buf)
	return n, err
}

func (s *socket) Write(frame []byte) (int, error) {
	s.on.segment.mu.Lock()
	defer s.on.segment.mu.Unlock()
	if s.isClosed {
		return 0, os.ErrClosed
	}
	if len(frame) > ether.HeaderLen+MTU {
		return 0, unix.EMSGSIZE
	}
	s.on.send(slices.Clone(frame), s)
	return len(frame), nil
}

func (s *socket) SetReadDeadline(deadline time.Time) error {
	s.on.segment.mu.Lock()
	defer s.on.segment.mu.Unlock()
	s.deadline = deadline
	s.changed.Broadcast()
	if wait := time.Until(deadline); wait > 0 {
		s.on.segment.after(wait, s.changed.Broadcast)
	}
	return nil
}

func (s *socket) LostFrames() uint64 {
	s.on.segment.mu.Lock()
	defer s.on.segment.mu.Unlock()
	lost := s.lost
	s.lost = 0
	return lost
}

// IsInterfaceGone is always false, since a daemon has forgotten a Port before it is removed.
func (s *socket) IsInterfaceGone() bool { return false }

func (s *socket) Close() error {
	s.on.segment.mu.Lock()
	defer s.on.segment.mu.Unlock()
	s.isClosed = true
	s.on.sockets = slices.DeleteFunc(s.on.sockets, func(other *socket) bool { return other == s })
	s.changed.Broadcast()
	return nil
}
