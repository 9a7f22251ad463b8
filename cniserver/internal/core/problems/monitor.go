// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package problems keeps the node's problems in the entries of running workloads up to date.
//
// It is part of the core, because other daemons decide by some of these problems: the controller lets another client have the address of an
// unplugged NIC, and another node waits for a guest whose lease is overdue. The observers add theirs through [hooks.Entry].
// Two of those cause further work: after SiteUnreachable, the router of a layer2 network asks for its next hop again, and after
// DuplicateAddress, the check of a guest's lease looks for the other host.
package problems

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// inspectInterval is the shortest time between two inspections of an attachment.
	inspectInterval = 5 * time.Second
	// inspectBatch is how many healthy attachments are inspected in that time, so that a full node costs no more than a small one.
	inspectBatch = 20
	// inspectTimeout is how long the check of one attachment waits for Open vSwitch's database.
	inspectTimeout = time.Second
)

// Config is what a Monitor needs.
type Config struct {
	Attachments *state.Store
	Pods        *podapi.Writer
	Syncer      *portsync.Syncer
	// Reconciler must have the Monitor's Check.
	Reconciler *reconcile.Reconciler
	// CheckGuestAttached is that of links.Opener, and FilterFailure is filter.Filters.Failure.
	CheckGuestAttached func(state.Attachment) error
	FilterFailure      func(key string) error
	// LeaseProblems is leasewatch.Inspector.Problems.
	LeaseProblems func(a state.Attachment, recorded []entryproblem.Problem) []entryproblem.Problem
	Declines      *conflicts.History
	// WallClock is that of the Keeper of IPv4 leases.
	WallClock func(time.Time) time.Time
	Hooks     *hooks.Entry
}

// Monitor inspects attachments, and writes the problems that it finds into their entries in the pods'
// annotations (entryproblem.Node). That is how the status command, which can't reach the node, learns of a link that is
// down.
type Monitor struct {
	cfg Config
	// suspects has the keys of the attachments whose last inspection has found a problem.
	suspects sync.Map
	latest   latestFacts

	mu       sync.Mutex
	recorded map[podEntry]entryFields // what the annotations say
	first    map[string]summary       // what the attachments that go first are writing, by their keys
}

// entryFields are the fields of an entry that the monitor writes.
type entryFields struct {
	problems []entryproblem.Problem
	site     sitereport.Report
	// subnet is only read from the entry.
	subnet subnetName
	// hasOtherObservers says that the entry lists other disabled observers than this daemon has.
	hasOtherObservers bool
}

// podEntry names an entry in a pod's annotation.
type podEntry struct {
	uid    ktypes.UID
	nadKey string
}

// NewMonitor returns a Monitor that has seen no pod yet.
func NewMonitor(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, recorded: map[podEntry]entryFields{}}
}

const checkProblems reconcile.Name = "report problems"

// Check returns the Monitor's work on single attachments.
func (m *Monitor) Check() reconcile.Check {
	return reconcile.Check{
		Name: checkProblems, Run: m.check,
		DueOnSurvey: state.Attachment.IsLive,
		DueOnUpdate: reconcile.AtAnyUpdate(m.hasProblems), UpdateDelay: inspectInterval,
		Unlocked: true, WithoutRecord: true,
		FirstRetry: inspectInterval,
		Failure:    "can't write the problems of an attachment into the pod's annotation; will retry",
	}
}

// InspectSoon has an attachment inspected at once, because something that its problems depend on has changed.
func (m *Monitor) InspectSoon(key string) { m.cfg.Reconciler.Schedule(checkProblems, key, 0) }

// OnPodUpdate records the problems that a pod's annotation lists. They may date from before a restart of the daemon, or
// from an earlier sandbox.
func (m *Monitor) OnPodUpdate(pod *corev1.Pod) {
	uid := podnet.UID(pod)
	annotation := m.cfg.Pods.Annotation().Value(pod)
	reports := entryproblem.Node.Read(annotation)
	verdicts := sitereport.ReportsIn(annotation)
	disabled := observer.DisabledIn(annotation)
	networks, _ := podnet.ParseNetworks(annotation) // An unreadable annotation or entry has no gateway.
	attachments := m.cfg.Attachments.OfPod(pod)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.recorded, func(e podEntry, _ entryFields) bool { return e.uid == uid })
	for _, a := range attachments {
		m.latest.setPod(a, pod)
		e, hasEntry, _ := networks.Entry(a.NADKey)
		subnet := subnetName{a.Segment(), cmp.Or(e.Adoption.Gateway(), cmp.Or(e.Gateways...))}
		m.recorded[podEntry{uid, a.NADKey}] = entryFields{
			problems: reports[a.NADKey].Problems, site: verdicts.Of(a.NADKey), subnet: subnet,
			hasOtherObservers: hasEntry && !slices.Equal(disabled[a.NADKey], m.cfg.Pods.DisabledObservers),
		}
	}
}

// recordedFor returns what the pod's annotation says about an attachment, if the pod has been seen.
func (m *Monitor) recordedFor(a state.Attachment) (f entryFields, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f, ok = m.recorded[podEntry{a.UID, a.NADKey}]
	return f, ok
}

// withLeases adds the problems with an attachment's leases and its first address. They have lasted already, and so need no second inspection.
func (m *Monitor) withLeases(a state.Attachment, problems []entryproblem.Problem, recorded entryFields) []entryproblem.Problem {
	inEntry := recorded.leaseProblems()
	ofClients := m.cfg.LeaseProblems(a, slices.DeleteFunc(slices.Clone(inEntry), conflicts.IsProblem))
	ofDeclines := m.cfg.Declines.Problems(a, inEntry, m.cfg.Syncer.ExpectedEntry, m.cfg.WallClock)
	for _, p := range slices.Concat(ofClients, ofDeclines, ofUnconfirmed(a.Unconfirmed)) {
		if !slices.ContainsFunc(problems, func(other entryproblem.Problem) bool { return other.Reason == p.Reason }) {
			problems = append(slices.Clip(problems), p)
		}
	}
	return problems
}

// ofUnconfirmed returns the problem of an address that the node has not seen work since its ADD. Silence alone shows no fault.
func ofUnconfirmed(u state.Unconfirmed) []entryproblem.Problem {
	switch {
	case !u.Addr.IsValid():
		return nil
	case u.IsDropped:
		return []entryproblem.Problem{{Reason: podevent.PortOutOfDate, Message: u.String()}}
	}
	return []entryproblem.Problem{{Reason: podevent.AddressUnconfirmed, Message: u.String(), Advisory: true}}
}

// withMeasurement adds the result of the probes to an attachment's problems. Until there is one, the entry keeps what it says.
func (m *Monitor) withMeasurement(a state.Attachment, problems []entryproblem.Problem, recorded entryFields) entryFields {
	report, problem, ok := m.cfg.Hooks.Measured(a)
	if !ok {
		return entryFields{problems: entryproblem.Trim(slices.Concat(problems, recorded.measuredProblems())), site: recorded.site, subnet: recorded.subnet}
	}
	if problem.Reason != "" {
		problems = append(slices.Clip(problems), problem)
	}
	return entryFields{problems: entryproblem.Trim(problems), site: report, subnet: recorded.subnet}
}

func isMeasured(p entryproblem.Problem) bool { return finding.RowOf(p.Reason).Has(finding.Measured) }

func (m *Monitor) hasProblems(a state.Attachment) bool {
	recorded, _ := m.recordedFor(a)
	return len(recorded.problems) > 0
}

// check inspects an attachment. A problem is written once two inspections in a row have found one, since a renewal or KubeVirt
// may be changing the interface.
func (m *Monitor) check(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	_, isSuspect := m.suspects.LoadAndDelete(a.Key())
	if a.State != state.Live || m.cfg.Attachments.IsReplaced(a) {
		m.forgetRemovedEntries()
		m.cancelTurn(a)
		m.cfg.Syncer.ForgetRenewal(a.Key())
		return reconcile.Done, nil
	}
	inspecting, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	problems := entryproblem.Trim(m.inspect(inspecting, a))
	if inspecting.Err() != nil {
		return inspectInterval, nil
	}
	next = healthyInterval(m.cfg.Attachments.Len())
	if len(problems) > 0 {
		m.suspects.Store(a.Key(), true)
		next = inspectInterval
	}
	recorded, isSeen := m.recordedFor(a)
	found := m.withMeasurement(a, m.withLeases(a, problems, recorded), recorded)
	if len(problems) == 0 || isSuspect {
		m.latest.setProblems(a, found.problems)
	}
	m.cfg.Pods.CountNodesOnce(ctx)
	isCurrent := slices.Equal(found.problems, recorded.problems) && (found.site == recorded.site || !isSeen) && !recorded.hasOtherObservers
	if isCurrent && !m.cfg.Syncer.HasPostponedRenewal(a.Key()) || len(problems) > 0 && !isSuspect {
		m.cancelTurn(a)
		return next, nil
	}
	if delay := m.delayFor(ctx, a, found, recorded); delay > 0 {
		return min(delay, next), nil // The metrics need the inspections meanwhile.
	}
	update := func(inEntry []entryproblem.Problem) []entryproblem.Problem {
		actual := entryFields{problems: inEntry}
		if slices.Equal(actual.leaseProblems(), recorded.leaseProblems()) {
			return found.problems
		}
		// The watch is behind, and may not show the problems that a migrated guest has brought along.
		return entryproblem.Trim(slices.Concat(m.withLeases(a, problems, actual), found.measuredProblems()))
	}
	err = m.cfg.Syncer.WriteProblems(ctx, a, update, found.site)
	if err != nil {
		m.cancelTurn(a)
	}
	if errors.Is(err, state.ErrSuperseded) {
		return reconcile.Done, nil
	}
	return next, err
}

// inspect returns the problems on this node that keep an attachment from working. It doesn't ask the API. Its result must be ignored
// if ctx has ended.
func (m *Monitor) inspect(ctx context.Context, a state.Attachment) []entryproblem.Problem {
	problems := inspectPlug(a, m.cfg.CheckGuestAttached)
	if len(problems) > 0 {
		return problems
	}
	for _, inspect := range m.cfg.Hooks.Inspect {
		problems = append(problems, inspect(ctx, a, problems)...)
	}
	if err := m.cfg.FilterFailure(a.Key()); err != nil {
		problems = append(problems, entryproblem.Problem{Reason: podevent.FiltersNotInstalled, Message: err.Error()})
	}
	return problems
}

// inspectPlug returns a problem if a NIC has been unplugged from its guest. The controller then lets other clients have its leased address.
func inspectPlug(a state.Attachment, checkAttached func(state.Attachment) error) []entryproblem.Problem {
	if !a.IsVM() || a.HasVF() || !errors.Is(checkAttached(a), podif.ErrUnplugged) {
		return nil
	}
	return []entryproblem.Problem{{Reason: podevent.NICUnplugged, Advisory: true, Message: "the NIC has been unplugged from the guest, so the node lets its lease run out"}}
}

// healthyInterval returns the time between two inspections of a healthy attachment on a node with this many attachments.
func healthyInterval(attachments int) time.Duration {
	return max(inspectInterval, inspectInterval*time.Duration(attachments)/inspectBatch)
}

// forgetRemovedEntries forgets the problems of entries that no attachment has. A pod that is deleted by force has no further update.
func (m *Monitor) forgetRemovedEntries() {
	m.mu.Lock()
	defer m.mu.Unlock()
	isUsed := map[podEntry]bool{}
	for _, a := range m.cfg.Attachments.All() {
		if a.State != state.Leaving {
			isUsed[podEntry{a.UID, a.NADKey}] = true
		}
	}
	maps.DeleteFunc(m.recorded, func(e podEntry, _ entryFields) bool { return !isUsed[e] })
	m.latest.keepOnly(isUsed)
}
