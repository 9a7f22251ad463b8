// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// Request asks for a fresh examination.
type Request struct {
	On state.Segment
	// Key is that of the attachment to send from. Without it, or if that can't send, any other on the segment does.
	Key string
	// Peer and MTU are used where no attachment supplies them.
	Peer netip.Addr
	MTU  int
}

// Examine runs the tests of a measurement now. isOwn says that the probes came from the requested attachment. If the result
// contradicts the published one, that is measured again.
func (m *Monitor) Examine(ctx context.Context, r Request) (o assess.SiteObservation, isOwn bool, err error) {
	ctx = framebudget.For(ctx, r.On.Label(), "")
	s := &segment{on: r.On}
	var own workload
	if p, ok := m.cfg.Ports.Live(r.Key); ok && !m.cfg.Ports.Records.IsReplaced(p.Attachment) {
		own = workloadOf(p)
	}
	var senders []workload
	m.locked(func() {
		s = cmp.Or(m.segments[r.On], s)
		senders = s.sendersFor(r, own)
	})
	e, err := m.examineSegment(ctx, s, senders, r)
	if err != nil {
		return o, false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.learnFrom(e)
	if sender := s.members[e.sender]; sender != nil && assess.JudgeSite(e.SiteObservation).Verdict != sender.published.Verdict {
		sender.isolation.raise(time.Now())
		s.examineSoon(time.Now())
	}
	return e.SiteObservation, e.sender != "" && e.sender == r.Key, nil
}

// FindOtherHolder returns the MAC address of another host that answers for an attachment's address now, or "".
func (m *Monitor) FindOtherHolder(ctx context.Context, a state.Attachment) (string, error) {
	ctx = a.WithFrameBudget(ctx)
	search := holderSearch{probes: true, looksUp: true}
	m.update(a, func(_ *segment, found *member) { search.rival = found.rival })
	other, err := m.findOtherHolder(ctx, workloadOf(m.cfg.Ports.Of(a)), search)
	if other != "" {
		m.update(a, func(s *segment, found *member) {
			found.rival = other
			found.conflict.due = time.Now()
			s.wakeUp()
		})
	}
	return other, err
}
