// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// senderKind says which frames a generated sender has.
type senderKind int

const (
	sendsFirsts senderKind = iota
	// sendsStarts begins another start after every framesOfStart frames.
	sendsStarts
	sendsRetries
	insists
	senderKinds

	framesOfStart = 3
)

// sender asks for its next frame a pause after each turn, for ever.
type sender struct {
	flow
	kind  senderKind
	pause time.Duration

	turns int
	// due is when it asks again, if it isn't waiting.
	due, began, lastSent time.Time
	waiting              *request
	// sentBefore is how many frames had left when it began to wait.
	sentBefore int
}

// generateSenders returns a few teams of equal senders. Some never pause.
func generateSenders(random *rand.Rand, start time.Time) (senders []*sender) {
	for range 2 + random.IntN(6) {
		team := sender{
			flow:     flow{namespace: string(rune('a' + random.IntN(2))), priority: failover + priority(random.IntN(int(background-failover)+1))},
			kind:     senderKind(random.IntN(int(senderKinds))),
			pause:    []time.Duration{0, 0, 10 * time.Millisecond, 200 * time.Millisecond, 3 * time.Second}[random.IntN(5)],
			lastSent: start,
		}
		for range 1 + random.IntN(5) {
			member := team
			member.due = start.Add(time.Duration(random.Int64N(int64(time.Second))))
			senders = append(senders, &member)
		}
	}
	return senders
}

func (s *sender) ask(now time.Time) *request {
	r := &request{flow: s.flow, since: now}
	switch s.kind {
	case sendsFirsts: // Its frames belong to no start, and repeat none.
	case sendsStarts:
		if s.turns%framesOfStart == 0 {
			s.began = now
		}
		r.began = s.began
	case sendsRetries:
		r.previous = s.lastSent
	case insists:
		r.previous = s.lastSent
		r.exemptFrom = now.Add(longestInsistence)
	}
	return r
}

type sentFrame struct {
	priority
	at      time.Time
	isPaced bool // by the rate of retransmissions
}

// TestGeneratedSenders checks the promises of a schedule with a cap, which most of the generated senders keep exhausted.
func TestGeneratedSenders(t *testing.T) {
	const longestWait = 2 * time.Minute
	seed.Each(t, 20, func(t *testing.T, chosen uint64) {
		random := rand.New(rand.NewPCG(chosen, 0))
		s := newSchedule([]int{leastCap, 7, 12, 20}[random.IntN(4)])
		start := time.Unix(0, 0)
		senders := generateSenders(random, start)
		var sent []sentFrame
		for now := start; now.Sub(start) < 2*longestWait; {
			next := now.Add(time.Hour)
			for _, each := range senders {
				if each.waiting == nil && !each.due.After(now) {
					each.waiting = each.ask(now)
					each.sentBefore = len(sent)
					s.waiting = append(s.waiting, each.waiting)
				}
				if each.waiting == nil && each.due.Before(next) {
					next = each.due
				}
				if each.waiting != nil && now.Sub(each.waiting.since) > longestWait {
					t.Fatalf("with a cap of %d, a sender of kind %d in flow %+v starves", s.limit, each.kind, each.flow)
				}
			}
			if len(s.waiting) == 0 {
				now = next
				continue
			}
			r, due := s.next(now)
			if due.After(now) {
				now = slices.MinFunc([]time.Time{due, next}, time.Time.Compare)
				continue
			}
			served := senders[slices.IndexFunc(senders, func(each *sender) bool { return each.waiting == r })]
			if !r.isRetry() {
				checkWait(t, s.limit, r, now, sent[served.sentBefore:])
			}
			sent = append(sent, sentFrame{priority: r.priority, at: now, isPaced: r.isRetry() && !r.isExemptAt(now)})
			s.charge(now, r)
			served.waiting = nil
			served.turns++
			served.lastSent = now
			served.due = now.Add(served.pause)
		}
		checkRate(t, "frames", sent, s.limit)
		checkRate(t, "retransmissions", slices.DeleteFunc(sent, func(f sentFrame) bool { return !f.isPaced }), 7)
	})
}

// checkWait checks the frames that have left while a first transmission was waiting.
func checkWait(t *testing.T, limit int, r *request, now time.Time, meanwhile []sentFrame) {
	t.Helper()
	passed := map[priority]int{}
	notLower := 0
	for _, f := range meanwhile {
		passed[f.priority]++
		if f.priority <= r.priority {
			notLower++
		}
	}
	for lower := r.priority + 1; lower <= background; lower++ {
		if passed[lower] > 1+(notLower+maxOvertaking-1)/maxOvertaking {
			t.Fatalf("a frame of priority %d has waited for these numbers of frames, by priority: %v", r.priority, passed)
		}
	}
	// The first window may have begun before the wait, and a failover keeps up to half of the cap free.
	want := (int(now.Sub(r.since)/capWindow) - 1) * limit
	if passed[failover] > 0 {
		want /= 2
	}
	if len(meanwhile) < want {
		t.Fatalf("with a cap of %d, only %d frames have left while another waited for %v", limit, len(meanwhile), now.Sub(r.since))
	}
}

func checkRate(t *testing.T, what string, sent []sentFrame, limit int) {
	t.Helper()
	for i := limit; i < len(sent); i++ {
		if sent[i].at.Sub(sent[i-limit].at) < time.Second {
			t.Fatalf("more than %d %s in one second", limit, what)
		}
	}
}
