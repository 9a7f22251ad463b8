// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"maps"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
)

// attachmentFacts is what the monitor has last seen of an attachment, whether or not it could write that into the entry.
type attachmentFacts struct {
	pod         *corev1.Pod // nil until the watch has reported it
	isInspected bool
	problems    []entryproblem.Problem
}

// latestFacts keeps these facts for the metrics. It is safe for concurrent use, and its zero value is ready.
type latestFacts struct {
	mu      sync.Mutex
	byEntry map[podEntry]attachmentFacts
}

func (l *latestFacts) of(a state.Attachment) attachmentFacts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byEntry[podEntry{a.UID, a.NADKey}]
}

func (l *latestFacts) setPod(a state.Attachment, pod *corev1.Pod) {
	l.update(a, func(f *attachmentFacts) { f.pod = pod })
}

func (l *latestFacts) setProblems(a state.Attachment, problems []entryproblem.Problem) {
	l.update(a, func(f *attachmentFacts) {
		f.isInspected = true
		f.problems = problems
	})
}

func (l *latestFacts) update(a state.Attachment, change func(*attachmentFacts)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byEntry == nil {
		l.byEntry = map[podEntry]attachmentFacts{}
	}
	entry := podEntry{a.UID, a.NADKey}
	facts := l.byEntry[entry]
	change(&facts)
	l.byEntry[entry] = facts
}

func (l *latestFacts) keepOnly(isUsed map[podEntry]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byEntry, func(e podEntry, _ attachmentFacts) bool { return !isUsed[e] })
}
