// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package problems

import (
	"maps"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Facts is what the monitor has last seen of an attachment, whether or not it could write that into the entry.
type Facts struct {
	Pod         *corev1.Pod // nil until the watch has reported it
	IsInspected bool
	Problems    []entryproblem.Problem
}

// Latest returns what the Monitor has last seen of an attachment.
func (m *Monitor) Latest(a state.Attachment) Facts { return m.latest.of(a) }

// latestFacts keeps these facts for the metrics. It is safe for concurrent use, and its zero value is ready.
type latestFacts struct {
	mu      sync.Mutex
	byEntry map[podEntry]Facts
}

func (l *latestFacts) of(a state.Attachment) Facts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byEntry[podEntry{a.UID, a.NADKey}]
}

func (l *latestFacts) setPod(a state.Attachment, pod *corev1.Pod) {
	l.update(a, func(f *Facts) { f.Pod = pod })
}

func (l *latestFacts) setProblems(a state.Attachment, problems []entryproblem.Problem) {
	l.update(a, func(f *Facts) {
		f.IsInspected = true
		f.Problems = problems
	})
}

func (l *latestFacts) update(a state.Attachment, change func(*Facts)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byEntry == nil {
		l.byEntry = map[podEntry]Facts{}
	}
	entry := podEntry{a.UID, a.NADKey}
	facts := l.byEntry[entry]
	change(&facts)
	l.byEntry[entry] = facts
}

func (l *latestFacts) keepOnly(isUsed map[podEntry]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byEntry, func(e podEntry, _ Facts) bool { return !isUsed[e] })
}

// SubjectOf returns the subject of the findings about an attachment on a node.
func SubjectOf(node string, a state.Attachment) finding.Subject {
	return finding.Subject{
		Kind: finding.Workload, Namespace: a.Namespace, Name: a.Pod,
		Node: node, Network: a.NADKey, Segment: bynetwork.SegmentName(a.Segment()),
	}
}
