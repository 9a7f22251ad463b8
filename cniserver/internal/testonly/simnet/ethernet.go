// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"maps"
	"slices"
	"time"
)

// cableDelay is the least time that a frame takes from one interface to the next.
const cableDelay = 20 * time.Microsecond

// netInterface is one end of a cable or a veth pair. Frames are shared, so nobody may change them.
type netInterface struct {
	segment *Segment
	peer    *netInterface
	sockets []*socket
	// receivers are the bridge or the hosts behind the interface.
	receivers []func(frame []byte)
	received  uint64
	// fate decides about each frame that the interface sends. It is nil on a perfect cable.
	fate func(frame []byte) (delay time.Duration, isLost bool)
	// guard decides which frames a bridge forwards from and to the interface. It may be nil.
	guard Guard
}

func (s *Segment) newCable() (a, b *netInterface) {
	a = &netInterface{segment: s}
	b = &netInterface{segment: s, peer: a}
	a.peer = b
	return a, b
}

// send sends a frame to the peer. All sockets see it but the one that has sent it, which may be nil.
func (i *netInterface) send(frame []byte, from *socket) {
	for _, s := range i.sockets {
		if s != from {
			s.offer(frame, true)
		}
	}
	var delay time.Duration
	var isLost bool
	if i.fate != nil {
		delay, isLost = i.fate(frame)
	}
	if !isLost {
		i.segment.after(cableDelay+delay, func() { i.peer.receive(frame) })
	}
}

func (i *netInterface) receive(frame []byte) {
	i.received++
	for _, s := range i.sockets {
		s.offer(frame, false)
	}
	for _, receive := range i.receivers {
		receive(frame)
	}
}

// bridge is a learning switch whose table doesn't age. The zero value has no ports.
type bridge struct {
	ports   []*netInterface
	learned map[[6]byte]*netInterface
	// intercept, unless it is nil, sees each frame first, and reports whether the bridge is to ignore it.
	intercept func(from *netInterface, frame []byte) bool
}

func (b *bridge) add(port *netInterface) {
	if b.learned == nil {
		b.learned = map[[6]byte]*netInterface{}
	}
	b.ports = append(b.ports, port)
	port.receivers = append(port.receivers, func(frame []byte) { b.forward(port, frame) })
}

func (b *bridge) remove(port *netInterface) {
	b.ports = slices.DeleteFunc(b.ports, func(other *netInterface) bool { return other == port })
	maps.DeleteFunc(b.learned, func(_ [6]byte, other *netInterface) bool { return other == port })
}

func (b *bridge) forward(from *netInterface, frame []byte) {
	if b.intercept != nil && b.intercept(from, frame) {
		return
	}
	if from.guard != nil && !from.guard.Admit(frame, func(reply []byte) { from.send(reply, nil) }) {
		return
	}
	b.learned[[6]byte(frame[6:])] = from
	known := b.learned[[6]byte(frame)]
	for _, port := range b.ports {
		if port != from && (known == nil || known == port) && (port.guard == nil || port.guard.Deliver(frame)) {
			port.send(frame, nil)
		}
	}
}
