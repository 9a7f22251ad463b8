// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Config is what a Monitor needs.
type Config struct {
	Node, ClusterID string
	// OnlyOnRequest turns off all probes but those for the trace command.
	OnlyOnRequest bool
	Ports         state.Ports
	Links         links.Opener
	Prober        *probe.Prober
	Pods          *podapi.Writer
	// IsSound reports whether an attachment's pod exists, and its port has no known fault. It is untested if the API fails.
	IsSound func(context.Context, state.Attachment) outcome.Result
	// Announce has an attachment's addresses announced again. It may be nil.
	Announce func(key string)
	// AskRelay reports whether a DHCP server answers the node on a segment.
	AskRelay func(context.Context, state.Segment) outcome.Result
	// LacksRouteVia reports whether a workload is known not to use a gateway. It may be nil.
	LacksRouteVia func(state.Attachment, netip.Addr) bool
	// Changed is called when Monitor.ResultOf has a new result for an attachment.
	Changed func(key string)
	// NodeEvent is cniserver.Config.NodeEvent.
	NodeEvent func(ctx context.Context, node, eventType, reason, message string) error
	Log       *slog.Logger
}

// Monitor measures the segments of a node.
type Monitor struct {
	cfg    Config
	prober *probe.Prober
	// added tells Run that there is a new subnet or physical network.
	added chan struct{}
	// inherited has the keys of the attachments that are older than the daemon. It never changes.
	inherited map[string]bool
	// rounds admits roundsAtOnce subnets.
	rounds *semaphore.Weighted
	// silentSources has the UIDs of the target pods whose source has recently failed to reply.
	silentSources sync.Map

	mu       sync.Mutex
	segments map[state.Segment]*segment
	servers  map[state.Segment]*serverLog
	// unwatched are the subnets that have no goroutine yet, and unheard the physical networks.
	unwatched []*subnet
	unheard   []string
	// listening has the physical networks to which the node listens. The value says that an attachment has just asked for that.
	listening map[string]bool
}

// New returns a Monitor that has measured nothing yet.
func New(cfg Config) *Monitor {
	m := &Monitor{
		cfg: cfg, prober: cfg.Prober, rounds: semaphore.NewWeighted(roundsAtOnce),
		added: make(chan struct{}, 1), segments: map[state.Segment]*segment{}, listening: map[string]bool{},
		servers: map[state.Segment]*serverLog{}, inherited: map[string]bool{},
	}
	for _, a := range cfg.Ports.Records.All() {
		m.inherited[a.Key()] = true
	}
	return m
}

func (m *Monitor) locked(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

// withMember calls change with the member of a workload, unless that is gone or has another address by now.
func (m *Monitor) withMember(s *subnet, w workload, change func(*member)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := s.members[w.Key()]; found != nil && found.source == w.source && found.exclusive == w.exclusive {
		change(found)
	}
}

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.added:
		}
		m.locked(func() {
			for _, s := range m.unwatched {
				running.Go(func() { m.watch(ctx, s) })
			}
			for _, network := range m.unheard {
				running.Go(func() { m.listen(ctx, network) })
			}
			m.unwatched = nil
			m.unheard = nil
		})
	}
}

func (m *Monitor) wakeRun() {
	select {
	case m.added <- struct{}{}:
	default:
	}
}

// listenTo has the node listen to a physical network for at least one interval, unless that is "". The caller holds m.mu.
func (m *Monitor) listenTo(physicalNetwork string) {
	if physicalNetwork == "" {
		return
	}
	if _, ok := m.listening[physicalNetwork]; !ok {
		m.unheard = append(m.unheard, physicalNetwork)
		m.wakeRun()
	}
	m.listening[physicalNetwork] = true
}

func (m *Monitor) forgetIfUnused(s *subnet) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(s.members) > 0 {
		return false
	}
	s.segment.subnets = s.siblings()
	if len(s.segment.subnets) == 0 {
		delete(m.segments, s.on)
	}
	return true
}

func (m *Monitor) stopListeningIfUnused(physicalNetwork string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pruneServerLogs()
	if m.listening[physicalNetwork] {
		m.listening[physicalNetwork] = false
		return false
	}
	for on := range m.segments {
		if on.PhysicalNetwork == physicalNetwork {
			return false
		}
	}
	delete(m.listening, physicalNetwork)
	return true
}
