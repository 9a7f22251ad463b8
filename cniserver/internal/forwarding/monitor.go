// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package forwarding notices that port security drops packets that a pod or guest forwards, and tells its owner which
// grant is missing.
//
// Packets from other addresses pass the node's end of the interface, where the watcher sees them. Packets for other
// addresses never get there, so a router between two of OVN's networks forwards nothing that could be seen. For those,
// the Monitor reads the counter of the flow that drops them.
package forwarding

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

const (
	// countInterval is the time between two readings of the counters.
	countInterval = 30 * time.Second
	// countTimeout is how long ovs-vswitchd may take for one reading.
	countTimeout = 5 * time.Second
	// growthsForEvent is in how many successive readings a counter must have grown. Packets for a port's previous address
	// make it grow too, but only until the sender's neighbor entry expires.
	growthsForEvent = 2
	// eventInterval is the minimum time between two Events about one direction of an attachment. The trace command
	// reports a packet from another address for as long.
	eventInterval = 10 * time.Minute
	// traceInterval is the time between the two readings for the trace command. It exceeds the interval of ping.
	traceInterval = 1500 * time.Millisecond
)

// Config is what a Monitor needs.
type Config struct {
	Attachments *state.Store
	// Lease returns an attachment's current IPv4 lease.
	Lease func(state.Attachment) (dhcp.Lease, bool)
	// Count returns for each MAC address how many packets for other IP addresses were dropped.
	Count func(context.Context, []net.HardwareAddr) ([]uint64, error)
	// Event records an Event on an attachment's pod.
	Event func(ctx context.Context, a state.Attachment, eventType, reason, message string)
	Log   *slog.Logger
}

// Monitor reports the forwarded packets that port security drops on a node.
type Monitor struct {
	cfg Config
	// wake makes Run look for Events that are due.
	wake chan struct{}

	mu    sync.Mutex
	drops map[string]drops // by the attachment's key
}

// drops is what is known about the dropped packets of an attachment.
type drops struct {
	// source is that of the last packet from another address, and sent the time of that packet.
	source netip.Addr
	sent   time.Time
	// count is the last reading of the counter, if counted is set. It has grown in the last growths readings.
	count   uint64
	counted bool
	growths int
	// sentReported and countReported are the times of the last Event about each direction.
	sentReported, countReported time.Time
}

// NewMonitor returns a Monitor that has seen nothing yet.
func NewMonitor(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, wake: make(chan struct{}, 1), drops: map[string]drops{}}
}

// NoteSent records that an attachment has sent a packet from an address outside its Sources. It doesn't block.
func (m *Monitor) NoteSent(key string, source netip.Addr) {
	m.update(key, func(d *drops) { d.source, d.sent = source, time.Now() })
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// update changes what is known about an attachment.
func (m *Monitor) update(key string, change func(*drops)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.drops[key]
	change(&d)
	m.drops[key] = d
}

// Run reads the counters and records Events until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	ticker := time.NewTicker(countInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			m.readCounters(ctx)
		case <-m.wake:
		}
		m.recordEvents(ctx)
	}
}

// readCounters reads the counters of all attachments that may be routers.
func (m *Monitor) readCounters(ctx context.Context) {
	routers := possibleRouters(m.cfg.Attachments.All())
	if len(routers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	counts, err := m.count(ctx, routers...)
	if err != nil {
		m.cfg.Log.Debug("can't read how many forwarded packets are dropped", "err", err)
		return
	}
	for i, a := range routers {
		m.update(a.Key(), func(d *drops) { d.noteCount(counts[i]) })
	}
}

func (d *drops) noteCount(count uint64) {
	if d.counted && count > d.count {
		d.growths++
	} else {
		d.growths = 0
	}
	d.count, d.counted = count, true
}

// recordEvents records the Events that are due, and forgets the attachments that are gone.
func (m *Monitor) recordEvents(ctx context.Context) {
	m.mu.Lock()
	maps.DeleteFunc(m.drops, func(key string, _ drops) bool {
		_, exists := m.cfg.Attachments.Get(key)
		return !exists
	})
	all := maps.Clone(m.drops)
	m.mu.Unlock()
	now := time.Now()
	for key, d := range all {
		if d.sent.After(d.sentReported.Add(eventInterval)) {
			m.update(key, func(d *drops) { d.sentReported = now })
			m.recordEvent(ctx, key, d.source, fmt.Sprintf("port security drops the packets from %s, which is not an address of this interface", d.source))
		}
		if d.growths >= growthsForEvent && now.After(d.countReported.Add(eventInterval)) {
			m.update(key, func(d *drops) { d.countReported = now })
			m.recordEvent(ctx, key, netip.Addr{}, "port security drops packets that are sent to this interface for other addresses than its own")
		}
	}
}

// recordEvent records an Event about the packets of an address, which is the zero Addr if it isn't known.
func (m *Monitor) recordEvent(ctx context.Context, key string, addr netip.Addr, problem string) {
	a, ok := m.cfg.Attachments.Get(key)
	if !ok || a.State != state.Live {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, state.WorkTimeout)
	defer cancel()
	advice := selection.RoutingAdvice(a.Network, a.Namespace, addr, m.addrsOf(a))
	m.cfg.Event(ctx, a, corev1.EventTypeWarning, podevent.ForwardedTrafficDropped, fmt.Sprintf("network %s: %s; %s", a.Network, problem, advice))
}

// Trace returns what port security has lately dropped of the packets that an attachment forwards, or nil for nothing.
func (m *Monitor) Trace(ctx context.Context, a state.Attachment) *trace.Forwarded {
	m.mu.Lock()
	d := m.drops[a.Key()]
	m.mu.Unlock()
	if time.Since(d.sent) < eventInterval {
		return &trace.Forwarded{Source: d.source, Time: d.sent}
	}
	if isPossibleRouter(a, m.cfg.Attachments.All()) && (d.growths >= growthsForEvent || m.counterGrows(ctx, a)) {
		return &trace.Forwarded{Time: time.Now()}
	}
	return nil
}

// count returns each attachment's number of dropped packets. That includes those for its virtual MAC addresses, to which
// hosts send if a group of members is their gateway.
func (m *Monitor) count(ctx context.Context, attachments ...state.Attachment) ([]uint64, error) {
	var macs []net.HardwareAddr
	var owners []int
	for i, a := range attachments {
		for _, mac := range append(a.VirtualMACs(), a.HardwareAddr()) {
			macs = append(macs, mac)
			owners = append(owners, i)
		}
	}
	byMAC, err := m.cfg.Count(ctx, macs)
	if err != nil {
		return nil, err
	}
	counts := make([]uint64, len(attachments))
	for i, n := range byMAC {
		counts[owners[i]] += n
	}
	return counts, nil
}

// counterGrows reports whether packets for other addresses are being dropped now.
func (m *Monitor) counterGrows(ctx context.Context, a state.Attachment) bool {
	before, err := m.count(ctx, a)
	if err != nil || before[0] == 0 {
		return false
	}
	if err := backoff.Sleep(ctx, traceInterval); err != nil {
		return false
	}
	after, err := m.count(ctx, a)
	return err == nil && after[0] > before[0]
}
