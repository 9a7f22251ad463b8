// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// Config is what a Monitor needs.
type Config struct {
	Attachments *state.Store
	Lease       state.LeaseFunc
	// Reconciler must have the Monitor's Checks.
	Reconciler *reconcile.Reconciler
	// OVNVersion returns the version of the node's ovn-controller, or "" if it isn't known.
	OVNVersion func() string
	Datapath
	// IsTurnedOff makes the Monitor create no Events, and watch only the ports whose samples Guests or audit mode needs.
	IsTurnedOff bool
	Guests      Guests
	// Event records an Event on an attachment's pod. mac is the further MAC address that it is about, or "".
	Event func(ctx context.Context, a state.Attachment, mac, eventType, reason, message string)
	Log   *slog.Logger
}

// Datapath has the functions by which a Monitor reads the kernel and Open vSwitch.
type Datapath struct {
	// Sample is sampler.Run.
	Sample func(context.Context, sampler.Port, func(s sampler.Sample, isFirst bool)) error
	// TakeFiltered returns what an attachment's nftables rules have dropped since the last call.
	TakeFiltered func(state.Attachment) map[dropreason.Reason]uint64
	// CountInbound returns for each MAC address how many packets for other IP addresses were dropped.
	CountInbound func(context.Context, []net.HardwareAddr) ([]uint64, error)
	// ClusterNetwork is podif.ClusterNetwork.
	ClusterNetwork func(a state.Attachment, others []state.Attachment) ([]netip.Addr, []netip.Prefix, error)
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
	cfg      Config
	frames   *prometheus.CounterVec
	samplers sync.WaitGroup

	mu      sync.Mutex
	watches map[string]*watch // by the attachment's key; nil after Run
}

// watch is what the Monitor knows about a live attachment.
type watch struct {
	// hostIfName tells the attachment from a later one with the same key.
	hostIfName   string
	stopSampling context.CancelFunc
	history      history
	problem      problem
	// findings is nil unless the attachment is in audit mode. stopInbound ends the sampler that only that mode has.
	findings    history
	stopInbound context.CancelFunc
	// cluster is nil until it has been read.
	cluster *evidence.ClusterNetwork
	// isReportDue says that a report has been scheduled.
	isReportDue bool
	inbound     inboundCounter
	// samplingFailure is why the sampler isn't running, or nil. inboundFailure is the same for that of audit mode.
	samplingFailure, inboundFailure error
	// lastPause is when a sampler last had too many senders.
	lastPause time.Time
}

// NewMonitor returns a Monitor that has seen nothing yet.
func NewMonitor(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, frames: newFrameCounter(), watches: map[string]*watch{}}
}

// follow applies a new record of an attachment. The attachment may have just become live or been removed, or have got an
// address that it soon passes on.
func (m *Monitor) follow(ctx context.Context, a state.Attachment) error {
	m.startOrStopWatching(ctx, a)
	if !m.needsWatch(a) {
		return nil
	}
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		now := time.Now()
		m.followAuditMode(ctx, a, w)
		w.history.prune(now, p)
		w.findings.pruneAllowed(p)
		w.inbound.followAddresses(now, p, w.history)
	})
	return nil
}

func (m *Monitor) needsWatch(a state.Attachment) bool {
	return a.State == state.Live && (!m.cfg.IsTurnedOff || a.IsOpenToAdoption() || a.IsAudited())
}

func (m *Monitor) startOrStopWatching(ctx context.Context, a state.Attachment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := a.Key()
	if w := m.watches[key]; w != nil && (!m.needsWatch(a) || a.HostIfName != w.hostIfName) {
		w.stopSampling()
		w.endAudit()
		delete(m.watches, key)
	}
	if !m.needsWatch(a) || m.watches == nil || m.watches[key] != nil {
		return
	}
	sampling, stop := context.WithCancel(context.WithoutCancel(ctx))
	m.watches[key] = &watch{hostIfName: a.HostIfName, stopSampling: stop, history: history{}}
	m.samplers.Go(func() { m.keepSampling(sampling, a, m.sample, func(w *watch) *error { return &w.samplingFailure }) })
	m.createSeries(a)
	m.cfg.Reconciler.Schedule(checkFiltered, key, reportInterval)
	m.cfg.Reconciler.Schedule(checkInbound, key, reportInterval)
}

// Run waits until ctx ends, and then ends all samplers.
func (m *Monitor) Run(ctx context.Context) error {
	<-ctx.Done()
	defer m.samplers.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.watches {
		w.stopSampling()
		w.endAudit()
	}
	m.watches = nil
	return nil
}

// latest returns the present record of an attachment, or a itself if the attachment is gone.
func (m *Monitor) latest(a state.Attachment) state.Attachment {
	if now, ok := m.cfg.Attachments.Get(a.Key()); ok && now.HostIfName == a.HostIfName {
		return now
	}
	return a
}

func (m *Monitor) portOf(a state.Attachment) port {
	sources := state.Ports{Records: m.cfg.Attachments, LeaseOf: m.cfg.Lease}.Of(a).Sources()
	return port{Attachment: a, addrs: sources, ovnVersion: m.cfg.OVNVersion()}
}

// update calls change with an attachment's watch, if it has one. It schedules a report for as long as there are drops.
func (m *Monitor) update(a state.Attachment, change func(*watch)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.watches[a.Key()]
	if w == nil || w.hostIfName != a.HostIfName {
		return
	}
	change(w)
	if !w.isReportDue && (len(w.history) > 0 || w.problem.reason != "") {
		w.isReportDue = true
		m.cfg.Reconciler.Schedule(checkReport, a.Key(), reportInterval)
	}
}

// These are the names of the Monitor's checks.
const (
	checkWatch    reconcile.Name = "watch drops"
	checkFiltered reconcile.Name = "count filtered frames"
	checkInbound  reconcile.Name = "count packets for other addresses"
	checkReport   reconcile.Name = "report drops"
)

// reportInterval is the time between two reports on an attachment that has drops.
const reportInterval = 2 * time.Second

// Checks returns the Monitor's work on single attachments. The checks are apart, so that neither a slow API server nor a slow
// ovs-vswitchd delays the rest.
func (m *Monitor) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkWatch, Run: reconcile.Once(m.follow),
			DueOnWrite: func(a state.Attachment) bool { return a.State != state.Adding }, WithSiblings: true,
			DueOnSurvey: m.isUnwatched,
			Unlocked:    true, WithoutRecord: true,
			Failure: "can't watch which frames of a pod are dropped; will retry",
		},
		{
			Name: checkFiltered, Run: whileLive(func(_ context.Context, a state.Attachment) { m.readFiltered(a) }),
			Unlocked: true,
			Failure:  "can't count the frames that a pod's nftables rules drop; will retry",
		},
		{
			Name: checkInbound, Run: whileLive(m.readInbound),
			Unlocked: true, AtOnce: 1,
			Failure: "can't count the packets that a pod gets for other addresses; will retry",
		},
		{
			Name: checkReport, Run: reconcile.Once(m.report),
			Unlocked: true,
			Failure:  "can't report a pod's dropped frames; will retry",
		},
	}
}

func (m *Monitor) isUnwatched(a state.Attachment) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.needsWatch(a) && m.watches[a.Key()] == nil
}

// whileLive makes the Run of a check that reads counters once in each countInterval.
func whileLive(read func(context.Context, state.Attachment)) func(context.Context, state.Attachment) (time.Duration, error) {
	return func(ctx context.Context, a state.Attachment) (time.Duration, error) {
		if a.State != state.Live {
			return reconcile.Done, nil
		}
		read(ctx, a)
		return countInterval, nil
	}
}
