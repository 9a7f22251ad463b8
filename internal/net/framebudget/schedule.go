// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// Retransmissions get a burst, and then one turn in each interval: at most 7 in any second. With
	// the DISCOVER and REQUEST of six clients that is less than 20.
	retryBurst    = 3
	retryInterval = 250 * time.Millisecond
	// longestInsistence is enough for four senders to get a turn each. With more, waiting for one could delay a pod by minutes.
	longestInsistence = time.Second
	// slowestReply is how long a DHCP server may ping an address before it offers it.
	slowestReply = 3 * time.Second
	// capWindow is longer than a second, because frames take different times to reach the switch.
	capWindow = 1100 * time.Millisecond
	// maxOvertaking is how many frames in a row may go before those of a lower priority.
	maxOvertaking = 3
	// failoverPause is longer than a failover waits between two of its frames.
	failoverPause = 500 * time.Millisecond
	// flowMemory is how long the last turn of a group of frames counts.
	flowMemory = time.Minute
)

// flow says whose frames these are, and how urgent.
type flow struct {
	namespace string
	priority  priority
}

// request is a frame that waits for its turn.
type request struct {
	flow
	since time.Time
	// began is when the start that the frame is part of began, or the zero Time.
	began time.Time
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

// group is a set of frames that takes turns with the other groups of its priority. A flow has up to three, so that a long queue
// of starting pods holds up neither the namespace's retransmissions nor its other frames.
type group struct {
	flow
	isRetry, isStart bool
}

func (r *request) group() group {
	return group{flow: r.flow, isRetry: r.isRetry(), isStart: !r.isRetry() && !r.began.IsZero()}
}

// age orders the frames of a group, the earliest first.
func (r *request) age() time.Time { return cmp.Or(r.previous, r.began, r.since) }

// turns shares one limit among the frames that wait for it.
type turns struct {
	last map[group]time.Time
	// overtaken counts for each priority the frames of higher ones since its last turn.
	overtaken map[priority]int
}

func newTurns() turns { return turns{last: map[group]time.Time{}, overtaken: map[priority]int{}} }

// first returns the frame whose turn it is.
func (t turns) first(frames []*request) *request {
	return slices.MinFunc(frames, func(a, b *request) int {
		return cmp.Or(cmp.Compare(t.rank(a), t.rank(b)), t.last[a.group()].Compare(t.last[b.group()]), a.age().Compare(b.age()))
	})
}

// rank is a frame's priority, unless too many frames have overtaken that.
func (t turns) rank(r *request) priority {
	if t.overtaken[r.priority] >= maxOvertaking {
		return failover - 1
	}
	return r.priority
}

// take notes a frame's turn. A frame that has been overtaken too often overtakes no other. Otherwise the low priorities
// would give turns to each other, and together get more than the highest.
func (t turns) take(now time.Time, r *request) {
	if t.rank(r) == r.priority {
		for lower := r.priority + 1; lower <= background; lower++ {
			t.overtaken[lower]++
		}
	}
	t.overtaken[r.priority] = 0
	maps.DeleteFunc(t.last, func(_ group, at time.Time) bool { return now.Sub(at) > flowMemory })
	// Several turns at one instant keep their order.
	for _, at := range t.last {
		now = later(now, at.Add(time.Nanosecond))
	}
	t.last[r.group()] = now
}

// schedule decides when the frames of one physical network are sent. It has no clock and does no I/O.
type schedule struct {
	limit   int         // of all frames in capWindow; 0 for none
	waiting []*request  // in the order of their arrival
	sent    []time.Time // of the last limit frames
	// refilled is when the whole burst of retransmissions is available again.
	refilled time.Time
	// lastFailover is when a failover last sent a frame. The repeated questions of a standby don't count.
	lastFailover time.Time
	// The cap and the rate of retransmissions are shared separately. Otherwise a namespace's first transmissions would
	// use up the turns of its retransmissions.
	capTurns, retryTurns turns
}

func newSchedule(limit int) schedule {
	return schedule{limit: limit, capTurns: newTurns(), retryTurns: newTurns()}
}

// earliest returns when the limits allow a frame. queued is the result of queuedPriority.
func (s *schedule) earliest(r *request, queued priority) time.Time {
	var capped, paced time.Time
	if s.limit > 0 && len(s.sent) == s.limit {
		capped = s.sent[0].Add(capWindow)
	}
	if r.isRetry() {
		paced = s.nextRetryTurn(r, queued)
	}
	if r.isExemptAt(paced) {
		paced = r.exemptFrom
	}
	return later(capped, paced)
}

// nextRetryTurn returns when a retransmission can have a turn. While first transmissions of at least its priority wait for
// the cap, it first gives a slow reply time to arrive.
func (s *schedule) nextRetryTurn(r *request, queued priority) time.Time {
	turn := s.refilled.Add(-(retryBurst - 1) * retryInterval)
	if queued <= r.priority {
		return later(turn, r.previous.Add(slowestReply))
	}
	return turn
}

// queuedPriority returns the highest priority of the waiting first transmissions. Without any, it is below all priorities.
func (s *schedule) queuedPriority() priority {
	highest := background + 1
	for _, r := range s.waiting {
		if !r.isRetry() {
			highest = min(highest, r.priority)
		}
	}
	return highest
}

// spread returns when a frame leaves that the limits allow at the time due. A failover sends one frame after the other, and
// after a burst of the whole cap each would have to wait for the next second. So other frames leave at even intervals if
// they queue or exceed a burst of leastCap. During a failover they leave half of the cap free.
func (s *schedule) spread(r *request, due time.Time) time.Time {
	n := len(s.sent)
	if n == 0 || s.capTurns.rank(r) <= failover {
		return due
	}
	isInBurst := n < leastCap || due.Sub(s.sent[n-leastCap]) >= capWindow
	if isInBurst && len(s.waiting) == 1 {
		return due
	}
	interval := capWindow / time.Duration(s.limit)
	if s.sent[n-1].Sub(s.lastFailover) < failoverPause {
		interval *= 2
	}
	return later(due, s.sent[n-1].Add(interval))
}

// next returns the waiting frame to send next, and when. At least one must be waiting.
func (s *schedule) next(now time.Time) (*request, time.Time) {
	queued := s.queuedPriority()
	soonest := slices.MinFunc(s.waiting, func(a, b *request) int { return s.earliest(a, queued).Compare(s.earliest(b, queued)) })
	due := later(now, s.earliest(soonest, queued))
	inTurn := s.retryInTurn(due)
	ready := slices.DeleteFunc(slices.Clone(s.waiting), func(r *request) bool { return r.isRetry() && r != inTurn && !r.isExemptAt(due) })
	first := s.capTurns.first(ready)
	return first, s.spread(first, due)
}

// retryInTurn returns the waiting retransmission whose turn it is at t, or nil. That includes an exempt one. If it left without
// using its turn, its group would stay the first, and block all others.
func (s *schedule) retryInTurn(t time.Time) *request {
	queued := s.queuedPriority()
	retries := slices.DeleteFunc(slices.Clone(s.waiting), func(r *request) bool { return !r.isRetry() || s.nextRetryTurn(r, queued).After(t) })
	if len(retries) == 0 {
		return nil
	}
	return s.retryTurns.first(retries)
}

// takeSpareTurn charges a retransmission unless it would have to wait or to overtake another frame.
func (s *schedule) takeSpareTurn(now time.Time, f flow) bool {
	if len(s.waiting) > 0 {
		return false
	}
	r := &request{flow: f, previous: now}
	s.waiting = append(s.waiting, r)
	if _, due := s.next(now); due.After(now) {
		s.remove(r)
		return false
	}
	s.charge(now, r)
	return true
}

// charge notes that a waiting frame is sent.
func (s *schedule) charge(now time.Time, r *request) {
	if r == s.retryInTurn(now) {
		s.refilled = later(s.refilled, now).Add(retryInterval)
		s.retryTurns.take(now, r)
	}
	s.remove(r)
	if s.limit > 0 {
		s.sent = append(s.sent, now)
		s.sent = s.sent[max(len(s.sent)-s.limit, 0):]
		s.capTurns.take(now, r)
	}
	if r.priority == failover && !r.isRetry() {
		s.lastFailover = now
	}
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
