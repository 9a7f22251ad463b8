// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// monitorInterval is the time between two rounds of attachmentMonitor.
	monitorInterval = 5 * time.Second
	// monitorBatch is how many healthy attachments a round checks, so that a full node costs no more than a small one.
	monitorBatch = 20
	// inspectTimeout is how long the check of one attachment waits for Open vSwitch's database.
	inspectTimeout = time.Second
)

// attachmentMonitor checks the attachments in turn, and writes the problems that it finds into their entries in the pods'
// annotations (entryproblem.Node). That is how the status command, which can't reach the node, learns of a link that is
// down.
type attachmentMonitor struct {
	attachments *state.Store
	pods        *podapi.Writer
	// inspect returns the problems that keep an attachment from working. Its result must be ignored if ctx has ended.
	inspect func(context.Context, state.Attachment) []entryproblem.Problem
	log     *slog.Logger

	// last is the key at which the previous batch ended. suspects holds the keys of the attachments that had a
	// problem in the previous round.
	last     string
	suspects map[string]bool

	mu       sync.Mutex
	recorded map[podEntry][]entryproblem.Problem // what the annotations say
}

// podEntry names an entry in a pod's annotation.
type podEntry struct {
	uid    ktypes.UID
	nadKey string
}

func (m *attachmentMonitor) run(ctx context.Context) error {
	for {
		if err := backoff.Sleep(ctx, monitorInterval); err != nil {
			return err
		}
		m.checkBatch(ctx)
	}
}

// onPodUpdate records the problems that a pod's annotation lists. They may date from before a restart of the daemon, or
// from an earlier sandbox.
func (m *attachmentMonitor) onPodUpdate(pod *corev1.Pod) {
	uid := podnet.UID(pod)
	reports := entryproblem.Node.Read(m.pods.Annotation().Value(pod))
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.recorded, func(e podEntry, _ []entryproblem.Problem) bool { return e.uid == uid })
	for nadKey, report := range reports {
		m.recorded[podEntry{uid, nadKey}] = report.Problems
	}
}

// recordedProblems returns the problems that the pods' annotations list for these attachments, and forgets those of all
// other attachments.
func (m *attachmentMonitor) recordedProblems(attachments map[string]state.Attachment) map[podEntry][]entryproblem.Problem {
	m.mu.Lock()
	defer m.mu.Unlock()
	kept := map[podEntry][]entryproblem.Problem{}
	for _, a := range attachments {
		e := podEntry{a.UID, a.NADKey}
		if problems, ok := m.recorded[e]; ok {
			kept[e] = problems
		}
	}
	m.recorded = kept
	return maps.Clone(kept)
}

// checkBatch checks the next batch of attachments, and all attachments that have or had a problem. A problem is written
// once two rounds in a row have found one, since a renewal or KubeVirt may be changing the interface.
func (m *attachmentMonitor) checkBatch(ctx context.Context) {
	all := m.attachments.All()
	recorded := m.recordedProblems(all)
	batch := m.nextBatch(slices.Sorted(maps.Keys(all)))
	suspects := m.suspects
	m.suspects = map[string]bool{}
	for key, a := range all {
		before := recorded[podEntry{a.UID, a.NADKey}]
		due := suspects[key] || len(before) > 0 || slices.Contains(batch, key)
		if !due || a.State != state.Live || m.attachments.IsReplaced(a) {
			continue
		}
		inTime := true
		m.attachments.Contain("survey", key, func() { inTime = m.checkOne(ctx, a, before, suspects[key]) })
		if !inTime {
			return
		}
	}
}

// checkOne checks an attachment whose entry has the problems before. It returns false if the inspection has timed out.
func (m *attachmentMonitor) checkOne(ctx context.Context, a state.Attachment, before []entryproblem.Problem, isSuspect bool) bool {
	inspecting, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	problems := entryproblem.Trim(m.inspect(inspecting, a))
	if inspecting.Err() != nil {
		return false
	}
	m.suspects[a.Key()] = len(problems) > 0
	if !slices.Equal(problems, before) && (len(problems) == 0 || isSuspect) {
		m.writeProblems(ctx, a, problems)
	}
	return true
}

// nextBatch returns the sorted keys that follow those of the previous batch.
func (m *attachmentMonitor) nextBatch(keys []string) []string {
	start, found := slices.BinarySearch(keys, m.last)
	if found {
		start++
	}
	batch := slices.Concat(keys[start:], keys[:start])[:min(len(keys), monitorBatch)]
	if len(batch) > 0 {
		m.last = batch[len(batch)-1]
	}
	return batch
}

// writeProblems writes problems into an attachment's annotation entry. If that fails, the next round tries again.
func (m *attachmentMonitor) writeProblems(ctx context.Context, a state.Attachment, problems []entryproblem.Problem) {
	writing, cancel := context.WithTimeout(ctx, state.WorkTimeout)
	defer cancel()
	err := m.pods.UpdateProblems(writing, a, problems)
	if err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrSuperseded) {
		m.log.Warn("can't write the problems of an attachment into the pod's annotation; will retry", "pod", a.Namespace+"/"+a.Pod, "err", err)
	}
}
