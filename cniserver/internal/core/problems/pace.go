// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package problems

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
)

// A fault of a segment or of its DHCP server changes the entries of all its pods, on all nodes at once. So these writes take turns.
// One entry of each subnet goes first, because the commands compare the nodes by their entries. The metrics wait for no write.

// subnetName tells a node's subnets apart, as siterules.Views does.
type subnetName struct {
	segment state.Segment
	gateway netip.Addr
}

// summary is what the entries that one fault affects have in common.
type summary struct {
	subnet  subnetName
	verdict sitereport.Verdict
	reasons string
}

func (f entryFields) summary() summary {
	s := summary{subnet: f.subnet, verdict: f.site.Verdict}
	for _, p := range f.problems {
		s.reasons += p.Reason + " "
	}
	return s
}

// delayFor returns how long the write of an attachment's problems has to wait. If that is 0, it has used its turn.
func (m *Monitor) delayFor(ctx context.Context, a state.Attachment, found, recorded entryFields) time.Duration {
	isAboutSite := !found.hasSameMeasurement(recorded) || !slices.Equal(found.leaseProblems(), recorded.leaseProblems())
	if !isAboutSite && !m.cfg.Pods.IsClusterLarge(ctx) {
		return 0
	}
	// Neither another tenant's entries nor those of a shared fault may hold up a workload's own problem.
	group := a.Namespace + "/" + recorded.summary().reasons + "/" + found.summary().reasons
	return m.cfg.Pods.ProblemTurns.DelayFor(ctx, a.Key(), group, m.claimFirstTurn(a, found.summary()))
}

// claimFirstTurn reports whether no entry says the same yet, or is about to.
func (m *Monitor) claimFirstTurn(a state.Attachment, news summary) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.first, a.Key())
	for _, other := range m.first {
		if other == news {
			return false
		}
	}
	for _, other := range m.recorded {
		if other.summary() == news {
			return false
		}
	}
	if m.first == nil {
		m.first = map[string]summary{}
	}
	m.first[a.Key()] = news
	return true
}

// cancelTurn leaves an attachment's turn to the others.
func (m *Monitor) cancelTurn(a state.Attachment) {
	m.cfg.Pods.ProblemTurns.Cancel(a.Key())
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.first, a.Key())
}

// hasSameMeasurement reports whether two entries agree in what the probes have found.
func (f entryFields) hasSameMeasurement(other entryFields) bool {
	return f.site == other.site && slices.Equal(f.measuredProblems(), other.measuredProblems())
}

func (f entryFields) measuredProblems() []entryproblem.Problem {
	return slices.DeleteFunc(slices.Clone(f.problems), func(p entryproblem.Problem) bool { return !isMeasured(p) })
}

func (f entryFields) leaseProblems() []entryproblem.Problem {
	return slices.DeleteFunc(slices.Clone(f.problems), func(p entryproblem.Problem) bool { return !leaserules.IsAboutDHCPClient(p) })
}
