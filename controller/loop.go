// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// loop keeps the rows in step. It runs in the goroutine of run, except where a method says otherwise.
type loop struct {
	source     Source
	annotation podnet.AnnotationKey
	log        *slog.Logger
	pending    *pending
	inputs     *inputs
	problems   *problemReporter
	metrics    loopMetrics
	inStep     atomic.Bool // there is a session, and everything was looked at
	wrote      bool        // rows were written in this round
	zone       *zoneCheck
	ownership  *ownership

	unwanted      map[key]time.Time               // when rows were first seen to be unwanted
	retries       workqueue.TypedRateLimiter[key] // of what could not be written
	changed       map[object]bool                 // policies and QoS that have changed in this round
	learning      learning
	writingFormer map[client]bool // clients whose former address is being written
}

func newLoop(cfg Config, p *pending) *loop {
	m := newLoopMetrics()
	l := &loop{
		source:        cfg.Source,
		annotation:    cfg.AnnotationKey,
		log:           cfg.Log,
		pending:       p,
		inputs:        newInputs(cfg.PluginType, cfg.Zone, cfg.Learn),
		problems:      newProblemReporter(cfg.Source, cfg.Log, m),
		metrics:       m,
		ownership:     newOwnership(),
		zone:          &zoneCheck{name: cfg.Zone, nodes: sets.New[string]()},
		unwanted:      map[key]time.Time{},
		retries:       workqueue.NewTypedItemExponentialFailureRateLimiter[key](minRetry, maxRetry),
		changed:       map[object]bool{},
		learning:      newLearning(cfg.AnnotatePod),
		writingFormer: map[client]bool{},
	}
	l.inputs.former.enabled = cfg.AnnotatePod != nil
	return l
}

// run works on one session with the database until ctx ends or the session fails.
// It begins with all groups.
func (l *loop) run(ctx context.Context, db Database) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.pending.synced:
	}
	for _, owner := range db.Keys() {
		l.pending.addOwner(owner)
	}
	// Rows that an earlier session has seen may be gone.
	l.pending.add(func(e *events) { maps.Copy(e.keys, l.inputs.derivations.rowKeys()) })
	l.ownership.invalidate()
	defer l.inStep.Store(false)
	for {
		if err := l.reconcile(ctx, db); err != nil {
			return err
		}
		l.inStep.Store(true)
		if len(l.inputs.derivations.due) > 0 {
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.pending.wake:
		case <-l.alarm():
		}
	}
}

// alarm returns a channel that fires when something becomes due, or nil if nothing will.
func (l *loop) alarm() <-chan time.Time {
	var waits []time.Duration
	if len(l.problems.dirty) > 0 {
		waits = append(waits, minRetry)
	}
	if d := l.inputs.derivations; len(d.later) > 0 {
		waits = append(waits, time.Until(d.next))
	}
	for _, r := range l.learning.recalls {
		waits = append(waits, time.Until(r.at))
	}
	if l.ownership.contested.Len() > 0 {
		waits = append(waits, time.Until(l.ownership.recheckAt))
	}
	if len(waits) == 0 {
		return nil
	}
	return time.After(slices.Min(waits))
}

// reconcile looks at what is pending or due, and writes the changes.
func (l *loop) reconcile(ctx context.Context, db Database) error {
	l.inputs.derivations.advance(time.Now())
	began := time.Now()
	events := l.pending.take()
	for _, call := range events.calls {
		call(db)
	}
	l.wrote = false
	objects, keys := events.objects, events.keys
	// Nodes come first: what a pod gets depends on its node.
	for o := range objects {
		if o.kind == kindNode {
			l.lookAtNode(o.name)
		}
	}
	if l.zone.update(l.log) {
		events.all = true
		l.ownership.invalidate()
	}
	for o := range objects {
		l.look(o)
	}
	// The status of NADs depends on the existing rows.
	if err := l.observe(ctx, db, keys); err != nil {
		return err
	}
	l.reconcileMACBindings(time.Now(), events.observed)
	if events.all {
		maps.Copy(keys, l.inputs.derivations.rowKeys())
	}
	l.inputs.deriveDue(keys)
	l.reportNADs()
	l.reportPolicyObjects()
	// New networks come first, since all other rows need them. The rest is one transaction, so that
	// a port is never without its port groups.
	first, rest := split(slices.Collect(maps.Keys(keys)), func(k key) bool {
		return k.group == groupNetwork && !l.inputs.rows.get(k).present
	})
	for _, batch := range [][]key{first, rest} {
		if err := l.sync(ctx, db, batch); err != nil {
			return err
		}
	}
	l.metrics.ended(began, events.first, l.wrote)
	l.problems.flush(ctx)
	for o := range objects {
		if l.gone(o) {
			l.problems.forget(o)
		}
	}
	return nil
}

func (l *loop) look(o object) {
	name := o.namespace + "/" + o.name
	switch o.kind {
	case kindPod:
		var p *pod
		if object := l.source.Pod(o.namespace, o.name); object != nil {
			p = parsePod(object, l.annotation)
		}
		l.forget(l.inputs.objects.pods.get(name), p)
		l.inputs.setPod(name, p)
		if l.inputs.objects.placeOf(p) != here {
			l.problems.set(o.String(), nil)
			return
		}
		l.problems.set(o.String(), p.problems(o))
		if p.err != nil || len(p.entries) > 0 {
			l.problems.know(o)
		}
	case kindNAD:
		var n *nad
		if object := l.source.Object(o.kind, o.namespace, o.name); object != nil {
			n = parseNAD(object, l.inputs.plugin)
		}
		l.ownership.replaceNAD(l.inputs.objects.nads.peek(name), n)
		l.inputs.objects.nads.set(name, n, n != nil)
		if n != nil && n.ours {
			l.problems.know(o)
		}
	case kindNamespace:
		var labels map[string]string
		if object := l.source.Object(o.kind, o.namespace, o.name); object != nil {
			labels = map[string]string{corev1.LabelMetadataName: o.name}
			maps.Copy(labels, object.GetLabels())
		}
		if !maps.Equal(l.inputs.objects.namespaces.get(o.name), labels) {
			l.inputs.objects.namespaces.set(o.name, labels, labels != nil)
		}
	case kindPolicy, kindQoS:
		l.lookAtPolicyObject(o)
	}
}

func (l *loop) lookAtPolicyObject(o object) {
	var r *policyObject
	if object := l.source.Object(o.kind, o.namespace, o.name); object != nil {
		r = parsePolicyObject(object)
	}
	if l.inputs.policyObjects.all.set(o, r, r != nil) {
		l.inputs.derivations.begin(compileKey(o))
		l.changed[o] = true
	}
}

// reportPolicyObjects reports on the policies and QoS that were compiled again, if
// they concern our networks.
func (l *loop) reportPolicyObjects() {
	for o, said := range l.inputs.policyObjects.looked {
		if l.problems.set(o.String(), said.problems); !said.concerns {
			continue
		}
		if l.problems.know(o); l.changed[o] {
			l.problems.renew(o)
		}
	}
	clear(l.inputs.policyObjects.looked)
	clear(l.changed)
}

func (l *loop) reportNADs() {
	if l.inputs.networks.changed {
		l.inputs.networks.changed = false
		l.problems.set(kindNAD, l.inputs.nadProblems())
		l.setLearners()
	}
}

// lookAtNode reads a node again and, if it has changed, the pods on it.
func (l *loop) lookAtNode(name string) {
	var n *node
	if object := l.source.Node(name); object != nil {
		n = parseNode(object)
	}
	l.zone.setNode(name, n)
	if !l.inputs.objects.nodes.set(name, n, n != nil) {
		return
	}
	for _, pod := range slices.Collect(l.inputs.objects.podsByNode.of(name)) { // look changes the index
		l.look(podObject(pod))
	}
}

func (l *loop) gone(o object) bool {
	if o.kind == kindPod {
		return l.source.Pod(o.namespace, o.name) == nil
	}
	return l.source.Object(o.kind, o.namespace, o.name) == nil
}
