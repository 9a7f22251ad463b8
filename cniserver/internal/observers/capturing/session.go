// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// recordsInterval is how soon a capture learns of a port's new address or station.
	recordsInterval = 100 * time.Millisecond
	// uplinksInterval is how soon it learns of another uplink.
	uplinksInterval = 3 * time.Second
	// maxStrangers limits the notes about a workload's unknown MAC addresses.
	maxStrangers = 8
)

// session keeps the selection and the filter of one capture up to date. None of its methods waits for the client.
type session struct {
	cfg     Config
	request capture.Request
	socket  *socket

	mu        sync.Mutex
	selection selection
	filter    []bpf.Instruction
	// notes have not been sent yet. The oldest is first.
	notes []capture.Record
	// strangers are the unknown MAC addresses that have had a note.
	strangers   []capture.MAC
	isListening bool
	// failure ends the capture.
	failure error
}

// change calls do with the lock held, and then makes the kernel's filter match the selection.
func (s *session) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	filter := reject()
	if s.isListening {
		filter = s.selection.filter()
	}
	if !slices.Equal(filter, s.filter) {
		s.filter = filter
		s.failure = cmp.Or(s.failure, s.socket.setFilter(filter))
	}
}

// note queues a line for the user. The caller holds the lock.
func (s *session) note(format string, args ...any) {
	s.notes = append(s.notes, capture.Record{Time: time.Now(), Note: fmt.Sprintf(format, args...)})
}

func isRequested(r capture.Request, a state.Attachment) bool {
	isOfWorkload := a.Namespace == r.Namespace && (a.Pod == r.Pod || r.VM != "" && a.VM == r.VM)
	return isOfWorkload && (len(r.NADs) == 0 || slices.Contains(r.NADs, podnet.NADName(a.NADKey)))
}

// start begins at the ports and the uplinks at the same moment. Otherwise the first frames would seem to stop in the node.
func (s *session) start(ctx context.Context) {
	s.addPresentPorts()
	s.findUplinks(ctx)
	s.change(func() { s.isListening = true })
}

func (s *session) addPresentPorts() {
	s.change(func() {
		var present []state.Attachment
		for _, a := range s.cfg.Attachments.All() {
			if isRequested(s.request, a) && a.State != state.Leaving && !s.hasLostDevice(a) {
				present = append(present, a)
			}
		}
		slices.SortFunc(present, func(a, b state.Attachment) int { return cmp.Compare(a.Sequence, b.Sequence) })
		for _, a := range present {
			s.addPort(a)
		}
		if len(s.selection.ports) == 0 {
			s.note("there is no port to capture now; waiting for the pod to start")
		}
	})
}

// hasLostDevice reports whether a newer attachment has the virtual function of one whose DEL is still to come.
func (s *session) hasLostDevice(a state.Attachment) bool {
	return a.HasVF() && slices.ContainsFunc(s.cfg.Attachments.ByDevice(a.Device.PCI), func(other state.Attachment) bool {
		return other.Sequence > a.Sequence
	})
}

func (s *session) plugged(ctx context.Context, a state.Attachment) {
	if a.HasVF() {
		s.removePorts(func(p *port) bool { return p.device == a.HostIfName && p.key != a.Key() })
	}
	if !isRequested(s.request, a) {
		return
	}
	hasUplinks := false
	s.change(func() {
		s.addPort(a)
		hasUplinks = len(s.selection.uplinks[a.PhysicalNetwork].devices) > 0
	})
	if !hasUplinks {
		s.findUplinks(ctx)
	}
}

// addPort adds an attachment's port, unless the selection has it. The caller holds the lock.
func (s *session) addPort(a state.Attachment) {
	if slices.ContainsFunc(s.selection.ports, func(p *port) bool { return p.key == a.Key() && p.isPresent() }) {
		return
	}
	index, err := s.socket.indexOf(a.HostIfName)
	if err != nil && a.State == state.Adding {
		return // The ADD has yet to create the interface.
	}
	p := &port{key: a.Key(), nadKey: a.NADKey, device: a.HostIfName, index: index, mac: capture.MAC(a.HardwareAddr())}
	s.selection.ports = append(s.selection.ports, p)
	s.updatePort(p, a)
	if err != nil {
		s.note("port %s can't be captured: %v", a.NADKey, err)
	}
	if a.HasVF() {
		s.note("port %s is a virtual function: frames that the NIC forwards in hardware are not seen", a.NADKey)
	}
	if p.segment.IsRouted() {
		s.note("port %s is on a %s network: its tunnels and its gateway's uplink are not captured", a.NADKey, p.segment.Topology())
	}
}

// updatePort copies from a record what can change while a port exists. The caller holds the lock.
func (s *session) updatePort(p *port, a state.Attachment) {
	if p.segment != a.Segment() {
		p.segment = a.Segment()
		s.note("port %s has %s on %s", p.nadKey, p.mac, p.segment)
	}
	p.wasLive = p.wasLive || a.IsLive()
	p.addrs = a.CurrentAddresses(s.cfg.LeaseOf).Where(portaddr.Address.IsUsed).Addrs()
	stations := admittedStations(a)
	for _, mac := range stations {
		if !slices.Contains(p.stations, mac) {
			s.note("port %s has the nested DHCP client %s, whose frames are captured from now on", p.nadKey, mac)
		}
	}
	p.stations = stations
	var virtual []capture.MAC
	for _, mac := range a.VirtualMACs() {
		virtual = append(virtual, capture.MAC(mac))
	}
	if len(virtual) > 0 && len(p.virtualMACs) == 0 {
		s.note("port %s may share its virtual MAC addresses with other workloads, so they are not followed to the uplink", p.nadKey)
	}
	p.virtualMACs = virtual
}

// admittedStations leaves out the other stations, because a guest may have named another host's MAC address.
func admittedStations(a state.Attachment) (macs []capture.MAC) {
	for _, station := range a.Stations {
		if mac, err := podnet.ParseMAC(station.MAC); err == nil && station.Admitted {
			macs = append(macs, capture.MAC(mac))
		}
	}
	return macs
}

func (s *session) removePorts(isGone func(*port) bool) {
	s.change(func() {
		for _, p := range s.selection.ports {
			if p.isPresent() && isGone(p) {
				s.removePort(p)
			}
		}
	})
}

// removePort marks a port as removed. It stays in the selection for the frames that are still queued. The caller holds the lock.
func (s *session) removePort(p *port) {
	p.removed = time.Now()
	s.note("port %s is removed", p.nadKey)
}

// followChanges updates the selection until ctx ends, and then makes the kernel queue no more frames.
func (s *session) followChanges(ctx context.Context) {
	defer s.stop()
	records := time.Tick(recordsInterval)
	uplinks := time.Tick(uplinksInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-records:
			s.rereadRecords()
		case <-uplinks:
			s.findUplinks(ctx)
		}
	}
}

func (s *session) stop() { s.change(func() { s.isListening = false }) }

func (s *session) rereadRecords() {
	s.change(func() {
		for _, p := range s.selection.ports {
			if !p.isPresent() {
				continue
			}
			if a, ok := s.cfg.Attachments.Get(p.key); ok {
				s.updatePort(p, a)
			} else {
				s.removePort(p)
			}
		}
	})
}

// take returns a packet as a frame for the client, or nil if it doesn't concern the workload.
func (s *session) take(received packet) *capture.Frame {
	h := capture.ReadHeaders(received.data)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.selection.ports {
		if !p.wasLive && p.isPresent() { // A workload's first frames can come before the next reading of the records.
			a, _ := s.cfg.Attachments.Get(p.key)
			p.wasLive = a.IsLive()
		}
	}
	if p := s.selection.portAt(received); p != nil && !received.isOutgoing {
		p.remember(h)
		s.noteStranger(p, h.Source)
	}
	at, ok := s.selection.placeOf(received, h)
	if !ok {
		return nil
	}
	return &capture.Frame{At: at, IsOutgoing: received.isOutgoing, Data: received.data, Length: received.length}
}

// noteStranger says if a port sends from a MAC address that the selection lacks. Otherwise the user would conclude that the
// node drops these frames, which it doesn't in audit mode. The caller holds the lock.
func (s *session) noteStranger(p *port, source capture.MAC) {
	isKnown := slices.ContainsFunc(s.selection.ports, func(other *port) bool { return other.segment == p.segment && other.hasMAC(source) })
	if isKnown || slices.Contains(p.virtualMACs, source) || slices.Contains(s.strangers, source) || len(s.strangers) == maxStrangers {
		return
	}
	s.strangers = append(s.strangers, source)
	s.note("port %s sends from %s, which may be another host's MAC address, so it is not followed to the uplink or back", p.nadKey, source)
}

// advance is called when all frames before a time have been read. It returns the notes up to that time, and forgets the
// ports that no later frame can concern.
func (s *session) advance(to time.Time) (notes []capture.Record, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.selection.ports = slices.DeleteFunc(s.selection.ports, func(p *port) bool { return !p.existedAt(to.Add(-lateFrames)) })
	for len(s.notes) > 0 && !s.notes[0].Time.After(to) {
		notes = append(notes, s.notes[0])
		s.notes = s.notes[1:]
	}
	return notes, s.failure
}

// uplinksTimeout is how long Open vSwitch's database may take to name the uplinks. An ADD may be waiting.
const uplinksTimeout = 2 * time.Second

// uplinks are those of one physical network.
type uplinks struct {
	// devices has the names of those that can be captured, by interface index.
	devices map[int]string
	// note describes all of them.
	note string
}

// findUplinks reads the uplinks of the ports' physical networks, and notes what has changed.
func (s *session) findUplinks(ctx context.Context) {
	for network := range s.physicalNetworks() {
		found, err := s.readUplinks(ctx, network)
		if ctx.Err() != nil {
			return
		}
		s.change(func() {
			known := s.selection.uplinks[network]
			if err != nil && len(known.devices) > 0 {
				return // The devices outlast a restart of the database.
			}
			if err != nil {
				found.note = fmt.Sprintf("no uplink of physical network %q is captured: %v", network, err)
			}
			if found.note != known.note {
				s.note("%s", found.note)
			}
			s.selection.uplinks[network] = found
		})
	}
}

func (s *session) physicalNetworks() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	networks := map[string]bool{}
	for _, p := range s.selection.ports {
		if !p.segment.IsRouted() {
			networks[p.segment.PhysicalNetwork] = true
		}
	}
	return networks
}

func (s *session) readUplinks(ctx context.Context, network string) (uplinks, error) {
	ctx, cancel := context.WithTimeout(ctx, uplinksTimeout)
	defer cancel()
	members, err := s.cfg.Uplinks(ctx, network)
	if err != nil {
		return uplinks{}, err
	}
	if len(members) == 0 {
		return uplinks{note: fmt.Sprintf("found no uplink of physical network %q", network)}, nil
	}
	devices := map[int]string{}
	var names []string
	for _, m := range members {
		index, err := s.socket.indexOf(m.Name)
		remark := ""
		switch {
		case m.BypassesKernel:
			remark = " (not captured: it bypasses the kernel)"
		case err != nil:
			remark = fmt.Sprintf(" (not captured: %v)", err)
		case m.IsDown:
			remark = " (no link)"
			devices[index] = m.Name
		default:
			devices[index] = m.Name
		}
		names = append(names, m.Name+remark)
	}
	slices.Sort(names)
	return uplinks{devices, fmt.Sprintf("physical network %q has the uplink %s", network, strings.Join(names, " and "))}, nil
}
