// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/startrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// portUsageTimeout is how long a scrape waits for a session with Open vSwitch.
const portUsageTimeout = 200 * time.Millisecond

// listFindings returns the findings about the node, its segments and its workloads. It doesn't ask the API, which may be down.
func (s *Server) listFindings() []finding.Finding {
	var all []finding.Finding
	segments := map[state.Segment]bool{}
	s.surveyCurrent(func(a state.Attachment) {
		segments[a.Segment()] = true
		for _, f := range finding.WithoutConsequences(assess.Recorded(s.recordOf(a))) {
			f.Subject = s.subjectOf(a) // A fault of a segment or network counts once for each attachment that it affects.
			all = append(all, f)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), portUsageTimeout)
	defer cancel()
	for on, usage := range s.ports.UsageOfAll(ctx, segments) {
		all = append(all, assess.OfPortUsage(s.cfg.NodeName, bynetwork.SegmentName(on), usage)...)
	}
	if err := cmp.Or(checkPrivilege(s.missing), s.checkNetnsVisible()); err != nil {
		all = append(all, assess.OfUnreadyDaemon(s.cfg.NodeName, err))
	}
	return append(all, startrules.OfFailedStarts(s.starts.List())...)
}

// surveyCurrent visits the live attachments that no newer sandbox has replaced.
func (s *Server) surveyCurrent(visit func(state.Attachment)) {
	s.attachments.Survey(func(a state.Attachment) {
		if a.IsLive() && !s.attachments.IsReplaced(a) {
			visit(a)
		}
	})
}

func (s *Server) startsWithoutLease(on state.Segment) []startrules.FailedStart {
	return slices.DeleteFunc(s.starts.List(), func(start startrules.FailedStart) bool {
		return !start.LacksLease || start.Subject.Segment != bynetwork.SegmentName(on)
	})
}

// ignoringServer returns the DHCP server that has answered others during the last failed ADD on a segment, if that was recent.
func (s *Server) ignoringServer(on state.Segment) (server netip.Addr) {
	const longestRetry = 2 * time.Minute
	newest := time.Now().Add(-longestRetry)
	for _, start := range s.startsWithoutLease(on) {
		if start.Time.After(newest) {
			newest = start.Time
			server = start.IgnoredBy
		}
	}
	return server
}

// countUnleased counts the workloads on a segment that can't start or work for lack of a lease.
func (s *Server) countUnleased(on state.Segment) (count int) {
	count = len(s.startsWithoutLease(on))
	s.surveyCurrent(func(a state.Attachment) {
		if a.Segment() == on && assess.LacksLease(s.recordOf(a)) {
			count++
		}
	})
	return count
}

// recordOf returns what the API will say about an attachment once the node has written all that it knows.
func (s *Server) recordOf(a state.Attachment) assess.Record {
	known := s.monitor.latest.of(a)
	pod := known.pod
	if pod == nil {
		pod = assess.StandInPod(a.VM) // The daemon has not been able to read the pod since its start.
	}
	record := assess.RecordOf(pod, a.NADKey, s.syncer.CurrentEntry(a, s.pods.Annotation().Value(pod)))
	if known.isInspected {
		record.NodeProblems = known.problems
	}
	return record
}

func (s *Server) subjectOf(a state.Attachment) finding.Subject {
	return finding.Subject{
		Kind: finding.Workload, Namespace: a.Namespace, Name: a.Pod,
		Node: s.cfg.NodeName, Network: a.NADKey, Segment: bynetwork.SegmentName(a.Segment()),
	}
}
