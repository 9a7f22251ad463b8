// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

// A pod is announced at most maxDefenses times, until its MAC address has not been heard from outside for calmTime. Otherwise the
// nodes of two live pods with one MAC address would answer each other for ever.
const (
	maxDefenses = 5
	calmTime    = 5 * time.Minute
)

// confirmDoubles lets the members send again whose MAC address was heard from outside, if their pods still exist.
//
// The switches have then learned the address elsewhere, as when a lost node returns with the pod's predecessor. A quiet
// pod would stay unreachable until their entries expire, so it is announced again.
func (m *Monitor) confirmDoubles(ctx context.Context, s *subnet) {
	for _, suspect := range m.dueMembers(s, func(each *member) *suspicion { return &each.double }) {
		mayBeReplaced := m.cfg.IsSound(ctx, suspect.Attachment) != outcome.Passed
		defends := false
		m.withMember(s, suspect.workload, func(tested *member) { defends = tested.recordDouble(time.Now(), mayBeReplaced) })
		if defends && m.cfg.Announce != nil {
			m.cfg.Announce(suspect.Key())
		}
	}
}

// recordDouble notes whether the member may have a successor, and reports whether to announce it again. A guest is never
// announced, because it may have migrated.
func (m *member) recordDouble(now time.Time, mayBeReplaced bool) (defends bool) {
	if now.Sub(m.double.tested) > calmTime {
		m.defenses = 0
	}
	m.double.record(now, mayBeReplaced)
	if mayBeReplaced || m.IsVM() || m.defenses >= maxDefenses {
		return false
	}
	m.defenses++
	return true
}
