// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// monitorInterval is the shortest time between two inspections of an attachment.
	monitorInterval = 5 * time.Second
	// monitorBatch is how many healthy attachments are inspected in that time, so that a full node costs no more than a small one.
	monitorBatch = 20
	// inspectTimeout is how long the check of one attachment waits for Open vSwitch's database.
	inspectTimeout = time.Second
)

// attachmentMonitor inspects attachments, and writes the problems that it finds into their entries in the pods'
// annotations (entryproblem.Node). That is how the status command, which can't reach the node, learns of a link that is
// down.
type attachmentMonitor struct {
	attachments *state.Store
	pods        *podapi.Writer
	syncer      *portsync.Syncer
	// inspect returns the problems that keep an attachment from working. Its result must be ignored if ctx has ended.
	inspect func(context.Context, state.Attachment) []entryproblem.Problem
	// leases is leasewatch.Inspector.Problems.
	leases func(a state.Attachment, recorded []entryproblem.Problem) []entryproblem.Problem

	// measured returns the result of the probes to the site, if there is one yet.
	measured func(state.Attachment) (reachability.Result, bool)
	// suspects has the keys of the attachments whose last inspection has found a problem.
	suspects sync.Map
	latest   latestFacts

	mu       sync.Mutex
	recorded map[podEntry]findings // what the annotations say
	first    map[string]summary    // what the attachments that go first are writing, by their keys
}

// findings are the fields of an entry that the monitor writes.
type findings struct {
	problems []entryproblem.Problem
	site     sitereport.Report
	// subnet is only read from the entry.
	subnet subnetName
}

// podEntry names an entry in a pod's annotation.
type podEntry struct {
	uid    ktypes.UID
	nadKey string
}

// onPodUpdate records the problems that a pod's annotation lists. They may date from before a restart of the daemon, or
// from an earlier sandbox.
func (m *attachmentMonitor) onPodUpdate(pod *corev1.Pod) {
	uid := podnet.UID(pod)
	annotation := m.pods.Annotation().Value(pod)
	reports := entryproblem.Node.Read(annotation)
	verdicts := sitereport.ReportsIn(annotation)
	networks, _ := podnet.ParseNetworks(annotation) // An unreadable annotation or entry has no gateway.
	attachments := m.attachments.OfPod(pod)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.recorded, func(e podEntry, _ findings) bool { return e.uid == uid })
	for _, a := range attachments {
		m.latest.setPod(a, pod)
		e, _, _ := networks.Entry(a.NADKey)
		subnet := subnetName{a.Segment(), cmp.Or(e.Adoption.Gateway(), cmp.Or(e.Gateways...))}
		m.recorded[podEntry{uid, a.NADKey}] = findings{reports[a.NADKey].Problems, verdicts.Of(a.NADKey), subnet}
	}
}

// recordedFor returns what the pod's annotation says about an attachment, if the pod has been seen.
func (m *attachmentMonitor) recordedFor(a state.Attachment) (f findings, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f, ok = m.recorded[podEntry{a.UID, a.NADKey}]
	return f, ok
}

// withLeases adds the problems with an attachment's leases. They have lasted already, and so need no second inspection.
func (m *attachmentMonitor) withLeases(a state.Attachment, problems []entryproblem.Problem, recorded findings) []entryproblem.Problem {
	for _, p := range m.leases(a, recorded.leaseProblems()) {
		if !slices.ContainsFunc(problems, func(other entryproblem.Problem) bool { return other.Reason == p.Reason }) {
			problems = append(slices.Clip(problems), p)
		}
	}
	return problems
}

// withMeasurement adds the result of the probes to an attachment's problems. Until there is one, the entry keeps what it says.
func (m *attachmentMonitor) withMeasurement(a state.Attachment, problems []entryproblem.Problem, recorded findings) findings {
	result, ok := m.measured(a)
	if !ok {
		return findings{entryproblem.Trim(slices.Concat(problems, recorded.measuredProblems())), recorded.site, recorded.subnet}
	}
	if result.Problem.Reason != "" {
		problems = append(slices.Clip(problems), result.Problem)
	}
	return findings{entryproblem.Trim(problems), result.Report, recorded.subnet}
}

func isMeasured(p entryproblem.Problem) bool { return finding.RowOf(p.Reason).Has(finding.Measured) }

func (m *attachmentMonitor) hasProblems(_ *corev1.Pod, a state.Attachment) bool {
	recorded, _ := m.recordedFor(a)
	return len(recorded.problems) > 0
}

// check inspects an attachment. A problem is written once two inspections in a row have found one, since a renewal or KubeVirt
// may be changing the interface.
func (m *attachmentMonitor) check(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	_, isSuspect := m.suspects.LoadAndDelete(a.Key())
	if a.State != state.Live || m.attachments.IsReplaced(a) {
		m.forgetRemovedEntries()
		m.cancelTurn(a)
		m.syncer.ForgetRenewal(a.Key())
		return reconcile.Done, nil
	}
	inspecting, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	problems := entryproblem.Trim(m.inspect(inspecting, a))
	if inspecting.Err() != nil {
		return monitorInterval, nil
	}
	next = healthyInterval(m.attachments.Len())
	if len(problems) > 0 {
		m.suspects.Store(a.Key(), true)
		next = monitorInterval
	}
	recorded, isSeen := m.recordedFor(a)
	found := m.withMeasurement(a, m.withLeases(a, problems, recorded), recorded)
	if len(problems) == 0 || isSuspect {
		m.latest.setProblems(a, found.problems)
	}
	m.pods.CountNodesOnce(ctx)
	isCurrent := slices.Equal(found.problems, recorded.problems) && (found.site == recorded.site || !isSeen)
	if isCurrent && !m.syncer.HasPostponedRenewal(a.Key()) || len(problems) > 0 && !isSuspect {
		m.cancelTurn(a)
		return next, nil
	}
	if delay := m.delayFor(ctx, a, found, recorded); delay > 0 {
		return min(delay, next), nil // The metrics need the inspections meanwhile.
	}
	update := func(inEntry []entryproblem.Problem) []entryproblem.Problem {
		actual := findings{problems: inEntry}
		if slices.Equal(actual.leaseProblems(), recorded.leaseProblems()) {
			return found.problems
		}
		// The watch is behind, and may not show the problems that a migrated guest has brought along.
		return entryproblem.Trim(slices.Concat(m.withLeases(a, problems, actual), found.measuredProblems()))
	}
	err = m.syncer.WriteProblems(ctx, a, update, found.site)
	if err != nil {
		m.cancelTurn(a)
	}
	if errors.Is(err, state.ErrSuperseded) {
		return reconcile.Done, nil
	}
	return next, err
}

// healthyInterval returns the time between two inspections of a healthy attachment on a node with this many attachments.
func healthyInterval(attachments int) time.Duration {
	return max(monitorInterval, monitorInterval*time.Duration(attachments)/monitorBatch)
}

// forgetRemovedEntries forgets the problems of entries that no attachment has. A pod that is deleted by force has no further update.
func (m *attachmentMonitor) forgetRemovedEntries() {
	m.mu.Lock()
	defer m.mu.Unlock()
	isUsed := map[podEntry]bool{}
	for _, a := range m.attachments.All() {
		if a.State != state.Leaving {
			isUsed[podEntry{a.UID, a.NADKey}] = true
		}
	}
	maps.DeleteFunc(m.recorded, func(e podEntry, _ findings) bool { return !isUsed[e] })
	m.latest.keepOnly(isUsed)
}
