// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package framebudget limits the rate at which a daemon sends frames to each physical network. Switches with
// DHCP snooping or ARP inspection shut a port down when it sends too many.
//
// Retransmissions share a fixed rate. First transmissions wait only if there is a cap on all frames. Measurements are paced
// for the whole node: see [WaitToProbe]. Frames that have to wait go in this order: those of a [Failover], other frames of [Running]
// workloads, those that a starting workload or a user waits for, [Monitoring], and [Background].
//
// Like a deadline, the budget of an operation travels in its context. A daemon puts its [Budget] into its root
// context, and [For] says whom to charge. Other contexts send without limit.
package framebudget

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
)

// leastCap lets one ADD or DEL pass without waiting for its own frames.
const leastCap = 5

// Budget has the schedules of a node's physical networks.
type Budget struct {
	limit                       int
	immediate, delayed, skipped prometheus.Counter
	probes                      *probePacer

	mu       sync.Mutex
	networks map[string]*network
	// held is for how long frames have waited under a cap, up to heldUntil. Waits that overlap count once.
	held      time.Duration
	heldUntil time.Time
}

type network struct {
	schedule
	timer *time.Timer // for the next waiting frame
}

// CheckCap returns an error if limit is no valid cap, in frames a second.
func CheckCap(limit int) error {
	if limit != 0 && limit < leastCap {
		return fmt.Errorf("must be at least %d, or 0 for no cap", leastCap)
	}
	return nil
}

// New returns a Budget that caps all frames at limit a second, unless that is 0. registry may be nil.
func New(limit int, registry prometheus.Registerer) (*Budget, error) {
	if err := CheckCap(limit); err != nil {
		return nil, fmt.Errorf("field MaxFrameRate: %d: %w", limit, err)
	}
	frames := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "ovn_dhcp_ipam_frames_total",
		Help: "Frames that the daemon wanted to send to physical networks, by result: immediate, or delayed or skipped because of its rate limit.",
	}, []string{"result"})
	b := &Budget{
		limit:     limit,
		immediate: frames.WithLabelValues("immediate"),
		delayed:   frames.WithLabelValues("delayed"),
		skipped:   frames.WithLabelValues("skipped"),
		probes:    newProbePacer(),
		networks:  map[string]*network{},
	}
	return b, metrics.Register(registry, frames)
}

// network returns the state of a physical network. The caller holds b.mu.
func (b *Budget) network(name string) *network {
	n := b.networks[name]
	if n == nil {
		n = &network{schedule: newSchedule(b.limit)}
		b.networks[name] = n
	}
	return n
}

func (b *Budget) takeSpareTurn(name string, f flow) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.network(name).takeSpareTurn(time.Now(), f) {
		return false
	}
	b.immediate.Inc()
	return true
}

func (b *Budget) hasQueue(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.network(name).waiting) > 0
}

func (b *Budget) enqueue(name string, r *request) (withdraw func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.network(name)
	n.waiting = append(n.waiting, r)
	b.dispatch(n, r)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if n.remove(r) {
			b.skipped.Inc()
		}
	}
}

// dispatch grants the requests that are due. fresh is one that hasn't waited, or nil. The caller holds b.mu.
func (b *Budget) dispatch(n *network, fresh *request) {
	if n.timer != nil {
		n.timer.Stop()
	}
	for len(n.waiting) > 0 {
		now := time.Now()
		r, due := n.next(now)
		if due.After(now) {
			n.timer = time.AfterFunc(due.Sub(now), func() {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.dispatch(n, nil)
			})
			return
		}
		if r == fresh {
			b.immediate.Inc()
		} else {
			b.noteDelay(now, n)
		}
		n.charge(now, r)
		r.grant()
	}
}

// noteDelay counts a frame that has had to wait, and the time for which the cap has held back any frame of its network.
// An ordinary retransmission holds up nobody, because its sender would skip it.
func (b *Budget) noteDelay(now time.Time, n *network) {
	b.delayed.Inc()
	oldest := slices.IndexFunc(n.waiting, func(r *request) bool { return !r.isRetry() || !r.exemptFrom.IsZero() })
	if b.limit > 0 && oldest >= 0 {
		b.held += now.Sub(later(n.waiting[oldest].since, b.heldUntil))
		b.heldUntil = now
	}
}
