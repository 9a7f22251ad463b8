// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package framebudget limits the rate at which a daemon sends frames to each physical network. Switches with
// DHCP snooping or ARP inspection shut a port down when it sends too many.
//
// Retransmissions share a fixed rate. First transmissions wait only if there is a cap on all frames. Measurements are paced
// for the whole node: see [WaitToProbe]. Frames that have to wait go in this order: [Urgent] ones, those that a starting workload
// or a user waits for, [Monitoring], and [Background].
//
// Like a deadline, the budget of an operation travels in its context. A daemon puts its [Budget] into its root
// context, and [For] says whom to charge. Other contexts send without limit.
package framebudget

import (
	"cmp"
	"fmt"
	"maps"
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
		n = &network{schedule: schedule{limit: b.limit, lastTurn: map[flow]time.Time{}, overtaken: map[priority]int{}}}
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
		n.remove(r)
		n.charge(now, r)
		if r == fresh {
			b.immediate.Inc()
		} else {
			b.noteDelay(now, r)
		}
		r.grant()
	}
}

// noteDelay counts a frame that has had to wait. An ordinary retransmission holds up nobody, because its sender would skip it.
func (b *Budget) noteDelay(now time.Time, r *request) {
	b.delayed.Inc()
	if b.limit > 0 && (!r.isRetry() || !r.exemptFrom.IsZero()) {
		b.held += now.Sub(later(r.since, b.heldUntil))
		b.heldUntil = now
	}
}

const (
	// Retransmissions get a burst, and then one turn in each interval: at most 7 in any second. With
	// the DISCOVER and REQUEST of six clients that is less than 20.
	retryBurst    = 3
	retryInterval = 250 * time.Millisecond
	// longestInsistence is enough for four senders to get a turn each. With more, waiting for one could delay a pod by minutes.
	longestInsistence = time.Second
	// capWindow is longer than a second, because frames take different times to reach the switch.
	capWindow = 1100 * time.Millisecond
	// maxOvertaking is how many frames in a row may go before those of a lower priority.
	maxOvertaking = 3
	// flowMemory is how long the last turn of a flow counts.
	flowMemory = time.Minute
)

// flow is a group of frames that takes turns with other groups.
type flow struct {
	namespace string
	priority  priority
}

// request is a frame that waits for its turn.
type request struct {
	flow
	since time.Time
	// previous is when the frame was last sent; the zero Time for a first transmission.
	previous time.Time
	// exemptFrom, if set, is when a retransmission begins to count as a first transmission.
	exemptFrom time.Time
	grant      func()
}

func (r *request) isRetry() bool { return !r.previous.IsZero() }

func (r *request) isExemptAt(t time.Time) bool {
	return !r.exemptFrom.IsZero() && !t.Before(r.exemptFrom)
}

// schedule decides when the frames of one physical network are sent. It has no clock and does no I/O.
type schedule struct {
	limit   int // of all frames in capWindow; 0 for none
	waiting []*request
	sent    []time.Time // of the last limit frames
	// refilled is when the whole burst of retransmissions is available again.
	refilled time.Time
	lastTurn map[flow]time.Time
	// overtaken counts for each priority the frames of higher ones since its last turn.
	overtaken map[priority]int
}

// earliest returns when the limits allow a frame.
func (s *schedule) earliest(r *request) time.Time {
	var capped, paced time.Time
	if s.limit > 0 && len(s.sent) == s.limit {
		capped = s.sent[0].Add(capWindow)
	}
	if r.isRetry() {
		paced = s.refilled.Add(-(retryBurst - 1) * retryInterval)
	}
	if r.isExemptAt(paced) {
		paced = r.exemptFrom
	}
	return later(capped, paced)
}

// next returns the waiting frame to send next, and when. At least one must be waiting.
func (s *schedule) next(now time.Time) (*request, time.Time) {
	due := func(r *request) time.Time { return later(now, s.earliest(r)) }
	first := slices.MinFunc(s.waiting, func(a, b *request) int {
		return cmp.Or(
			due(a).Compare(due(b)),
			cmp.Compare(s.rank(a), s.rank(b)),
			s.lastTurn[a.flow].Compare(s.lastTurn[b.flow]),
			a.previous.Compare(b.previous),
		)
	})
	return first, due(first)
}

// takeSpareTurn charges a retransmission unless it would have to wait or to overtake another frame.
func (s *schedule) takeSpareTurn(now time.Time, f flow) bool {
	r := &request{flow: f, previous: now}
	if len(s.waiting) > 0 || s.earliest(r).After(now) {
		return false
	}
	s.charge(now, r)
	return true
}

// rank is a frame's priority, unless too many frames have overtaken that.
func (s *schedule) rank(r *request) priority {
	if s.overtaken[r.priority] >= maxOvertaking {
		return urgent - 1
	}
	return r.priority
}

// charge notes that a frame is sent.
func (s *schedule) charge(now time.Time, r *request) {
	takesTurn := r.isRetry() && !r.isExemptAt(now)
	if s.limit == 0 && !takesTurn {
		return
	}
	s.sent = append(s.sent, now)
	s.sent = s.sent[max(len(s.sent)-s.limit, 0):]
	if takesTurn {
		s.refilled = later(s.refilled, now).Add(retryInterval)
	}
	s.overtaken[r.priority] = 0
	for lower := r.priority + 1; lower <= background; lower++ {
		s.overtaken[lower]++
	}
	maps.DeleteFunc(s.lastTurn, func(_ flow, at time.Time) bool { return now.Sub(at) > flowMemory })
	// Several turns at one instant keep their order.
	for _, at := range s.lastTurn {
		now = later(now, at.Add(time.Nanosecond))
	}
	s.lastTurn[r.flow] = now
}

// remove ends a frame's wait, and reports whether it was waiting.
func (s *schedule) remove(r *request) bool {
	i := slices.Index(s.waiting, r)
	if i < 0 {
		return false
	}
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
