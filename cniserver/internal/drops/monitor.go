// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// roundInterval is the time between two rounds of reports.
const roundInterval = 2 * time.Second

// Config is what a Monitor needs.
type Config struct {
	Attachments *state.Store
	Lease       state.LeaseFunc
	// OVNVersion returns the version of the node's ovn-controller, or "" if it isn't known.
	OVNVersion func() string
	// Sample is sampler.Run.
	Sample func(context.Context, sampler.Port, func(s sampler.Sample, isFirst bool)) error
	// TakeFiltered returns what an attachment's nftables rules have dropped since the last call.
	TakeFiltered func(state.Attachment) map[Reason]uint64
	// CountInbound returns for each MAC address how many packets for other IP addresses were dropped.
	CountInbound func(context.Context, []net.HardwareAddr) ([]uint64, error)
	Guests       Guests
	// Event records an Event on an attachment's pod. mac is the further MAC address that it is about, or "".
	Event func(ctx context.Context, a state.Attachment, mac, eventType, reason, message string)
	Log   *slog.Logger
}

// Guests decides which further addresses and stations a guest may have.
type Guests interface {
	// OnSample is called every few seconds for each sender that is not on the port's list.
	OnSample(state.Attachment, sampler.Sample)
	// DecisionOn reports whether the sender of a frame is being decided on or was rejected, for which Guests has Events of its
	// own. why may give the reason.
	DecisionOn(state.Attachment, sampler.Sample) (why string, decides bool)
	// AdoptionProblems returns the entry's problems about addresses that the guest may not adopt.
	AdoptionProblems(state.Attachment) []entryproblem.Problem
}

// Monitor watches the attachments of a node.
type Monitor struct {
	cfg    Config
	frames *prometheus.CounterVec
	// wake makes Run look for new attachments.
	wake     chan struct{}
	samplers sync.WaitGroup

	mu      sync.Mutex
	watches map[attachmentID]*watch
}

// attachmentID tells an attachment from a later one with the same key.
type attachmentID struct {
	key        string
	hostIfName string
}

func idOf(a state.Attachment) attachmentID { return attachmentID{a.Key(), a.HostIfName} }

// watch is what the Monitor knows about a live attachment.
type watch struct {
	stopSampling context.CancelFunc
	history      history
	problem      problem
	// nextCount is when the counters are due.
	nextCount time.Time
	inbound   inboundCounter
	// samplingFailure is why the sampler isn't running, or nil.
	samplingFailure error
}

// NewMonitor returns a Monitor that has seen nothing yet.
func NewMonitor(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, frames: newFrameCounter(), wake: make(chan struct{}, 1), watches: map[attachmentID]*watch{}}
}

// Follow applies a new record of an attachment without waiting for the next round. The attachment may have just become
// live, or have got an address that it soon passes on.
func (m *Monitor) Follow(_ context.Context, a state.Attachment) error {
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		now := time.Now()
		w.history.prune(now, p)
		w.inbound.followAddresses(now, p, w.history)
	})
	select {
	case m.wake <- struct{}{}:
	default:
	}
	return nil
}

// Run watches and reports until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	var reporter sync.WaitGroup // a slow API server must not delay the samples that adoption needs
	reporter.Go(func() { m.countAndReport(ctx) })
	defer reporter.Wait()
	defer m.samplers.Wait()
	for {
		m.followAttachments(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(roundInterval):
		case <-m.wake:
		}
	}
}

// followAttachments watches the live attachments, and forgets all others.
func (m *Monitor) followAttachments(ctx context.Context) {
	all := m.cfg.Attachments.All()
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, w := range m.watches {
		if a := all[id.key]; a.State != state.Live || idOf(a) != id {
			w.stopSampling()
			delete(m.watches, id)
		}
	}
	for _, a := range all {
		if a.State == state.Live && m.watches[idOf(a)] == nil {
			sampling, stop := context.WithCancel(ctx)
			m.watches[idOf(a)] = &watch{stopSampling: stop, history: history{}}
			m.samplers.Go(func() { m.keepSampling(sampling, a) })
			m.createSeries(a)
		}
	}
}

// latest returns the present record of an attachment, or a itself if the attachment is gone.
func (m *Monitor) latest(a state.Attachment) state.Attachment {
	if now, ok := m.cfg.Attachments.Get(a.Key()); ok && idOf(now) == idOf(a) {
		return now
	}
	return a
}

func (m *Monitor) portOf(a state.Attachment) port {
	addrs := a.CurrentAddresses(m.cfg.Lease).OfMAC(a.MAC)
	addrs = append(addrs, m.cfg.Attachments.SharedAddresses(a, a.MAC, m.cfg.Lease)...)
	isUsable := func(addr portaddr.Address) bool { return addr.IsUsed() && addr.Phase != portaddr.Lost }
	return port{Attachment: a, addrs: addrs.Where(isUsable), ovnVersion: m.cfg.OVNVersion()}
}

// update calls change with an attachment's watch, if it has one.
func (m *Monitor) update(a state.Attachment, change func(*watch)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if w := m.watches[idOf(a)]; w != nil {
		change(w)
	}
}
