// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/ownership"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// loop keeps the rows in step. It runs in the goroutine of prepare and then in that of run, except where a method says otherwise.
type loop struct {
	source     FullSource
	packedPod  func(namespace, name string) *packed.Pod // see packedPodsOf
	published  func(node string) string                 // see publishedAddressesIn
	revisions  revisionRecorder                         // nil if the source is none
	idleness   idleRecorder                             // nil if the source is none
	features   databaseFeatures                         // of the present session
	annotation podnet.AnnotationKey
	log        *slog.Logger
	panics     *panics.Catcher
	pending    *pending
	prepared   chan struct{} // closed when prepare has returned
	state      *derive.State
	problems   *problem.Reporter
	metrics    loopMetrics
	findings   sync.Map    // the []finding.Finding of each object.Ref that has any
	inStep     atomic.Bool // there is a session, and everything was looked at
	wrote      bool        // rows were written in this round
	zone       *zoneCheck
	ownership  *ownership.Tracker
	foreign    *ownership.ForeignNADs

	dependencies *dependency.List
	unwanted     map[rowgroup.Key]time.Time               // when rows were first seen to be unwanted
	retries      workqueue.TypedRateLimiter[rowgroup.Key] // of what could not be written
	changed      map[object.Ref]bool                      // policies and QoS that have changed in this round
	learning     learningState
	adopting     adopting
	publishing   publishing
	flood        floodRepairs
	checkedPorts []rowgroup.Key    // ports whose problems may have changed in this round
	outages      map[string]string // why networks are cut off from the site
	nextHops     silentNextHops
	routerMoves  map[rowgroup.Key]routerMove
	edits        editQueue
	granting     granting
}

func newLoop(cfg Config, p *pending) *loop {
	m := newLoopMetrics()
	ranges, _ := staticrange.ParseFlag(cfg.StaticRanges) // New has checked them
	publishing := newPublishing(cfg)
	catcher := panics.NewCatcher(cfg.Log)
	state := derive.New(derive.Options{
		PluginType:          cfg.PluginType,
		Zone:                cfg.Zone,
		Learn:               cfg.Learn,
		AnnotationKey:       cfg.AnnotationKey,
		NoSouthbound:        cfg.SB == "" && !hasSouthbound(cfg.Database),
		PreviousAddresses:   cfg.AnnotatePod != nil,
		PublishLeases:       publishing.store != nil,
		ACLLoggingRateLimit: cfg.ACLLoggingRateLimit,
		StaticRanges:        ranges,
		Panics:              catcher,
	})
	source := resolveSource(cfg.Source, cfg.Log)
	problems := problem.NewReporter(source, cfg.Log, m.reported, m.problems)
	problems.Recorded = cfg.AnnotatePod != nil
	dependencies, _ := metrics.Dependencies(cfg.Metrics) // Controller.register returns the error.
	l := &loop{
		source:     source,
		packedPod:  packedPodsOf(cfg),
		published:  publishedAddressesIn(cfg),
		revisions:  sourceFeature[revisionRecorder](cfg),
		idleness:   sourceFeature[idleRecorder](cfg),
		annotation: cfg.AnnotationKey,
		log:        cfg.Log,
		panics:     catcher,
		pending:    p,
		prepared:   make(chan struct{}),
		state:      state,
		problems:   problems,
		metrics:    m,
		ownership:  ownership.NewTracker(cfg.PluginType, state, cfg.Log),
		foreign:    ownership.NewForeignNADs(cfg.PluginType),
		zone:       newZoneCheck(cfg.Zone, dependencies),
		unwanted:   map[rowgroup.Key]time.Time{},
		retries:    workqueue.NewTypedItemExponentialFailureRateLimiter[rowgroup.Key](minRetry, maxRetry),
		changed:    map[object.Ref]bool{},
		learning:   newLearning(cfg.AnnotatePod),
		adopting:   newAdopting(),
		publishing: publishing,
		granting:   newGranting(cfg),
		flood:      newFloodRepairs(),
		outages:    map[string]string{},

		dependencies: dependencies,
		nextHops:     silentNextHops{byPort: map[rowgroup.Key]derived.Neighbor{}},
		routerMoves:  map[rowgroup.Key]routerMove{},
	}
	problems.Observe = func(o object.Ref, messages map[string]string) {
		l.contain("report", "findings", func() { l.storeFindings(o, messages) })
	}
	return l
}

// prepare reads all objects as soon as the source has them, which needs no database. Sessions wait for it.
func (l *loop) prepare(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.pending.synced:
	}
	l.awaitPublishingZones(ctx)
	l.state.BeginRound(time.Now())
	parts := inParts(l.pending.takeObjects())
	for i := range parts {
		l.rereadAll(parts[i])
		parts[i] = nil
	}
	l.updateRanges()
	l.awaitAdoptions(ctx)
	close(l.prepared)
	return nil
}

// inParts divides objects into small sets, with all nodes in the first. A set can be freed once it has been read, so the
// names of all pods are no longer in memory when the state has reached its full size. The sets follow the order of the
// names, for the reason that rowgroup.Sorted gives.
func inParts(objects map[object.Ref]bool) []map[object.Ref]bool {
	const partSize = 50
	nodes := map[object.Ref]bool{}
	parts := []map[object.Ref]bool{nodes, {}}
	for _, o := range slices.SortedFunc(maps.Keys(objects), object.Ref.Compare) {
		if o.Kind == object.KindNode {
			nodes[o] = true
			continue
		}
		if len(parts[len(parts)-1]) == partSize {
			parts = append(parts, map[object.Ref]bool{})
		}
		parts[len(parts)-1][o] = true
	}
	return parts
}

// run works on one session with the database until ctx ends or the session fails.
// It begins with all groups.
func (l *loop) run(ctx context.Context, db Database) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.prepared:
	}
	l.features = resolveDatabase(db)
	l.state.SetWhyLayer2Unsupported(whyLayer2Unsupported(l.zone.name, l.features))
	if err := l.readNorthdVersion(ctx); err != nil {
		return err
	}
	for _, owner := range db.Keys() {
		l.pending.addOwner(owner)
	}
	// Rows that an earlier session has seen may be gone.
	l.pending.add(func(e *events) { maps.Copy(e.keys, l.state.Keys()) })
	l.ownership.Invalidate()
	defer l.inStep.Store(false)
	defer l.withdrawGrantStatuses()
	for {
		if err := l.reconcile(ctx, db); err != nil {
			return err
		}
		l.inStep.Store(true)
		if l.state.HasDue() {
			continue
		}
		if l.zone.err() == nil {
			l.publishing.setDerived()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.pending.wake:
		case <-l.alarm():
		}
	}
}

const (
	// reportedLag is how long a change may wait before the commands no longer vouch for the rows.
	reportedLag = 5 * time.Second
	// stuckLag is how long it may wait before the controller is not ready. A round over a large cluster takes less.
	stuckLag = 30 * time.Second
)

// checkInStep returns an error unless the rows follow the objects with at most some lag. It may run beside the loop.
func (l *loop) checkInStep(allowed time.Duration) error {
	if !l.inStep.Load() {
		return errors.New("the controller has not finished its first pass")
	}
	if l.pending.lag() > allowed {
		return fmt.Errorf("a change has been waiting for more than %v", allowed)
	}
	return nil
}

// alarm returns a channel that fires when something becomes due, or nil if nothing will.
func (l *loop) alarm() <-chan time.Time {
	var waits []time.Duration
	if l.problems.Pending() {
		waits = append(waits, minRetry)
	}
	if at, ok := l.state.NextDue(); ok {
		waits = append(waits, time.Until(at))
	}
	for _, r := range l.learning.recalls {
		waits = append(waits, time.Until(r.at))
	}
	if at, ok := l.ownership.NextCheck(); ok {
		waits = append(waits, time.Until(at))
	}
	if at, ok := l.foreign.NextCheck(); ok {
		waits = append(waits, time.Until(at))
	}
	if len(l.flood.missing) > 0 {
		waits = append(waits, time.Until(l.flood.next))
	}
	if l.grantStatusesDue() {
		waits = append(waits, time.Until(l.granting.nextStatus))
	}
	if len(waits) == 0 {
		return nil
	}
	return time.After(slices.Min(waits))
}

// reconcile looks at what is pending or due, and writes the changes.
func (l *loop) reconcile(ctx context.Context, db Database) error {
	l.state.BeginRound(time.Now())
	began := time.Now()
	events := l.pending.take()
	defer l.pending.finish()
	for _, call := range events.calls {
		l.contain("call", "", func() { call(db) })
	}
	l.wrote = false
	keys := events.keys
	l.rereadAll(events.objects)
	l.updateRanges()
	if l.zone.update(l.log) {
		events.all = true
		l.ownership.Invalidate()
	}
	// The status of NADs depends on the existing rows.
	mayTakeOver := l.zone.err() == nil
	if err := l.ownership.Observe(ctx, db, keys, mayTakeOver, l.rereadNAD); err != nil {
		return err
	}
	l.reconcileMACBindings(time.Now(), events.observed)
	if events.all {
		maps.Copy(keys, l.state.Keys())
	}
	l.state.DeriveDue(keys)
	l.maintainAdoptions()
	l.contain("report", "NADs", l.reportNADs)
	l.contain("report", "NADs of other types", func() { l.reportForeignNADs(db) })
	l.reportPolicyObjects()
	for _, batch := range batches(keys, l.state.Exists) {
		if err := l.sync(ctx, db, batch); err != nil {
			return err
		}
	}
	if err := l.repairFlooding(ctx); err != nil {
		return err
	}
	l.metrics.ended(began, events.first, l.wrote)
	l.reportGrantStatuses()
	for from, problems := range l.state.TakeFailures() {
		l.problems.Set(from, problems)
	}
	l.problems.Flush(ctx)
	l.recordProblems()
	l.countNodeAttachments()
	for o := range events.objects {
		if l.gone(o) {
			l.problems.Forget(o)
		}
	}
	return nil
}

// contain does work that no object is to blame for. If it panics, the log and the metric show that, and the loop goes on.
func (l *loop) contain(work, subject string, do func()) { _ = l.panics.Do(work, subject, do) }

// reportPolicyObjects reports on the policies and QoS that were compiled again, if
// they concern our networks.
func (l *loop) reportPolicyObjects() {
	for o, status := range l.state.TakePolicyStatus() {
		l.problems.Set(o.String(), status.Problems)
		changed := l.source.SetServed(o.Kind, o.Namespace, o.Name, status.Ours)
		if changed {
			l.changed[o] = true
		}
		if l.idleness != nil && l.idleness.SetIdle(o.Kind, o.Namespace, o.Name, status.Ours && status.Idle) {
			l.changed[o] = true
		}
		if !status.Ours {
			continue
		}
		l.problems.Track(o)
		if l.changed[o] {
			l.problems.Resend(o)
		}
	}
	clear(l.changed)
}

func (l *loop) reportNADs() {
	if l.zone.err() != nil {
		return // A layer2 NAD would get the blame for the missing Node.
	}
	if problems, changed := l.state.TakeNADProblems(); changed {
		l.problems.Set(object.KindNAD, problems)
		l.setLearners()
		l.granting.isLogDue = true
	}
	if l.granting.isLogDue {
		l.logRangeMistakes()
	}
}

func (l *loop) reportForeignNADs(db Database) {
	if problems, checked := l.foreign.Check(time.Now(), db); checked {
		l.problems.Set("plugin types", problems)
	}
}

func (l *loop) gone(o object.Ref) bool {
	if o.Kind == object.KindPod {
		return l.source.Pod(o.Namespace, o.Name) == nil
	}
	if o.Kind == object.KindNode {
		return l.source.Node(o.Name) == nil
	}
	return l.source.Object(o.Kind, o.Namespace, o.Name) == nil
}
