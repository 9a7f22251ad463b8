// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Doubt has a segment's working subnets measured now, because an ADD there gets no answer. It does so at most once in an interval.
func (m *Monitor) Doubt(on state.Segment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for _, s := range m.subnetsOn(on) {
		if s.accepted == nil || s.accepted.Reply != outcome.Passed || now.Sub(s.lastDoubted) < interval {
			continue
		}
		s.lastDoubted = now
		s.isUnconfirmed = true
		s.due = now
		s.wakeUp()
	}
}

// MayBeOutdated reports whether an attachment's result waits for a measurement that Doubt has asked for, or that confirms a change.
func (m *Monitor) MayBeOutdated(a state.Attachment) (mayBe bool) {
	m.update(a, func(s *subnet, _ *member) { mayBe = s.isUnconfirmed || s.accepted != s.last })
	return mayBe
}
