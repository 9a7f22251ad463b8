// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// Only ICMP crosses the router of a layer2 network, and a policy may drop that for some workloads. So while the site doesn't answer
// the present sender, the others are tried. A failure is no problem of the workload, and only ranks it last as a sender.

// lacksRoutedSender reports whether the site is silent on a layer2 network, without any other sign of an outage.
func (s *subnet) lacksRoutedSender() bool {
	return s.on.IsRouted() && s.last != nil && s.last.Reply == outcome.Failed && siterules.Judge(s.last.Observation).Verdict == sitereport.Unknown
}

// tryOtherSenders rejects a member as the sender, and makes those due that haven't failed yet.
func (s *subnet) tryOtherSenders(now time.Time, rejected *member) {
	rejected.isolation = suspicion{hasFailed: true, tested: now}
	for _, m := range s.members {
		if !m.isolation.hasFailed {
			m.isolation.raise(now)
		}
	}
}

// retryOneSender makes the member due that was tried longest ago, since policies change.
func (s *subnet) retryOneSender(now time.Time) {
	others := slices.DeleteFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return m.Key() == s.last.sender })
	if len(others) > 0 {
		slices.MinFunc(others, func(a, b *member) int { return a.isolation.tested.Compare(b.isolation.tested) }).isolation.due = now
	}
}

func (m *Monitor) tryAsRoutedSender(ctx context.Context, s *subnet, candidate member) {
	var isNeeded bool
	var b background
	m.locked(func() {
		isNeeded = s.lacksRoutedSender()
		b = s.backgroundOf(candidate.workload)
	})
	result := outcome.Untested
	if isNeeded && candidate.canSend() && candidate.nextHop.IsValid() && (!b.wasCutOff || m.maySendFor(ctx, candidate.workload, b)) {
		result = m.isAnswered(ctx, candidate.workload, once)
	}
	m.withMember(s, candidate.workload, func(tested *member) {
		tested.isolation.due = time.Time{}
		if isNeeded {
			tested.isolation = suspicion{hasFailed: result != outcome.Passed, tested: time.Now()}
		}
		if result == outcome.Passed {
			s.provenSender = tested.Key()
			s.examineSoon(time.Now())
		}
	})
}
