// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// The site's answers to a neighbor say nothing about a guest that has lost its address, or is paused. A guest confirms its address
// before each probe in its name. One that has not, or whose lease the node has renewed in its place, is asked again.

// noteConfirmation takes note of the error with which a probe in a workload's name has ended.
func (m *Monitor) noteConfirmation(w workload, err error) {
	if !errors.Is(err, probe.ErrWorkloadSilent) {
		return
	}
	m.update(w.Attachment, func(s *subnet, asked *member) {
		if asked.isGuestWithAddress() && asked.source == w.source && !asked.silence.hasFailed {
			s.recordSilence(time.Now(), asked, true)
			s.wakeUp()
		}
	})
}

// isGuestWithAddress reports whether a workload is a guest that the node can ask for the address of its NIC.
func (w workload) isGuestWithAddress() bool {
	return w.IsVM() && w.source.IsValid() && w.stationMAC == ""
}

// testSilence asks the guests that are due for their addresses.
func (m *Monitor) testSilence(ctx context.Context, s *subnet) {
	var tests panics.Group
	for _, suspect := range m.dueMembers(s, func(each *member) *suspicion { return &each.silence }) {
		tests.Go(func() {
			isSilent := suspect.isGuestWithAddress() &&
				errors.Is(m.prober.ConfirmPairing(ctx, suspect.Attachment, suspect.sourcePrefix()), probe.ErrWorkloadSilent)
			m.withMember(s, suspect.workload, func(tested *member) { s.recordSilence(time.Now(), tested, isSilent) })
		})
	}
	tests.Wait()
}

// recordSilence notes the result of a question to a guest. The next one comes late enough that a short pause costs no write, and
// later with each further silent guest, so that these don't take the measurements' turns.
func (s *subnet) recordSilence(now time.Time, tested *member, isSilent bool) {
	if !isSilent {
		tested.silence.recordProblem(now, entryproblem.Problem{})
		return
	}
	pause := interval
	for _, other := range s.members {
		if other != tested && other.silence.hasFailed {
			pause += settleTime
		}
	}
	tested.silence.recordProblem(now, siterules.SilenceProblem(tested.source))
	tested.silence.due = now.Add(pause)
}
