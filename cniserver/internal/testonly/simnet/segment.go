// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"sort"
	"sync"
	"time"
)

// MTU is that of all interfaces.
const MTU = 1500

// Subnet has the addresses of all hosts.
var Subnet = netip.MustParsePrefix("10.1.0.0/16")

// Segment is a broadcast domain with a switch, a gateway and a DHCP server.
type Segment struct {
	Gateway *Host
	DHCP    *DHCPServer

	seed  uint64
	noise Noise
	began time.Time

	mu   sync.Mutex
	site bridge
	// events are sorted by time, and then by age. timer fires for the first.
	events   []event
	timer    *time.Timer
	lastAddr netip.Addr
	macs     uint32
}

type event struct {
	at time.Time
	do func()
}

// New returns a Segment without nodes. It must be called in a bubble of testing/synctest, and needs no cleanup.
func New(seed uint64, noise Noise) *Segment {
	s := &Segment{seed: seed, noise: noise, began: time.Now(), lastAddr: Subnet.Addr()}
	s.timer = time.AfterFunc(time.Hour, s.runEvents)
	s.Gateway = s.AddHost(s.NewMAC(), s.NewAddr())
	s.DHCP = newDHCPServer(s.AddHost(s.NewMAC(), s.NewAddr()), s.Gateway.Addr())
	return s
}

// NewMAC returns an unused MAC address.
func (s *Segment) NewMAC() net.HardwareAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.macs++
	return binary.BigEndian.AppendUint32([]byte{2, 0}, s.macs)
}

// NewAddr returns an unused address, which the DHCP server won't lease.
func (s *Segment) NewAddr() netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newAddr()
}

func (s *Segment) newAddr() netip.Addr {
	s.lastAddr = s.lastAddr.Next()
	return s.lastAddr
}

// AddHost connects a host to the switch.
func (s *Segment) AddHost(mac net.HardwareAddr, addrs ...netip.Addr) *Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	own, atSwitch := s.newCable()
	s.site.add(atSwitch)
	return newHost(own, mac, addrs)
}

func (s *Segment) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// after calls do with the lock after a delay. Unlike timers, events of the same time keep their order.
func (s *Segment) after(delay time.Duration, do func()) {
	at := time.Now().Add(delay)
	i := sort.Search(len(s.events), func(i int) bool { return s.events[i].at.After(at) })
	s.events = slices.Insert(s.events, i, event{at, do})
	if i == 0 {
		s.timer.Reset(delay)
	}
}

func (s *Segment) runEvents() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.events) > 0 {
		next := s.events[0]
		if wait := time.Until(next.at); wait > 0 {
			s.timer.Reset(wait)
			return
		}
		s.events = s.events[1:]
		next.do()
	}
}
