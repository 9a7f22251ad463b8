// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
)

// This file is the controller's only writer of pods' annotations. The loop says which edit of each kind a port needs
// now, and the writer makes the edits of all of a pod's ports in one request. It never repeats an edit. After a failure it
// has the port derived again, which gives the edits that are still needed.

// AnnotatePod changes one annotation of the pod that has this podnet.UID. change returns the new
// value for the present one; "" means that the annotation is not set. What others write at the same
// time must not be lost, so change may be called again. If there is no such pod, the error is one of
// apierrors.IsNotFound.
type AnnotatePod func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(old string) (string, error)) error

// formerTimeout limits the write of a previous address, for which the port waits.
const formerTimeout = 2 * time.Second

// editKind says what an edit is about. The edits of one write are applied in this order.
type editKind int

const (
	previousAddressEdit editKind = iota
	adoptionEdit
	afterRowsEdit
	auditEdit
	surveyEdit
	learnedAddressEdit
	recordEdit
	uplinkEdit
	subnetEdit
	reportEdit
	editKinds
)

// editNames has the name of each kind for the log.
var editNames = [editKinds]string{
	previousAddressEdit: "previous address",
	adoptionEdit:        "adopted addresses",
	afterRowsEdit:       "migration state, grant or admission",
	auditEdit:           "audit mode",
	surveyEdit:          "request of a migration's target",
	learnedAddressEdit:  "learned address",
	recordEdit:          "port record",
	uplinkEdit:          "edited uplink",
	subnetEdit:          "node's subnet",
	reportEdit:          "problems",
}

// priority says which other writes an edit may have to wait for.
type priority int

const (
	// background edits of all ports share one worker, so that a fault of many ports delays no other write.
	background priority = iota
	// rejection edits share another worker. An ADD may wait for one, but many ports can have one at the same time.
	rejection
	// immediate edits wait only for those of their own pod.
	immediate
	priorities
)

// edit is a change of a port's entry.
type edit struct {
	priority priority
	// apply returns the new value of the annotation. It runs beside the loop, and may be called more than once.
	apply func(annotation string) (string, error)
	// value is what the edit writes, or nil if that can't be compared. An edit is dropped while an equal one is written.
	value any
	// done may be nil. It is called in the loop with the result, unless the edit was replaced, withdrawn or dropped.
	done func(error)
}

// entryEdit returns the immediate edit that makes a change in a port's entry, or nil if change is nil.
func (l *loop) entryEdit(k rowgroup.Key, change derived.EntryEdit) *edit {
	if change == nil {
		return nil
	}
	apply := func(old string) (string, error) { return entry.Edit(l.annotation, old, k.NADKey(), change) }
	return &edit{priority: immediate, apply: apply}
}

// auditGrantEdit returns the edit that grants or withdraws a port's audit mode, or nil if change is nil.
func auditGrantEdit(k rowgroup.Key, change *derived.AuditEdit) *edit {
	if change == nil {
		return nil
	}
	apply := func(old string) (string, error) { return audit.GrantField.Write(old, k.NADKey(), change.Grant) }
	return &edit{priority: immediate, apply: apply, value: change}
}

// surveyRelayEdit returns the edit that passes the request of a migration's target on to the source, or nil if id is nil.
func surveyRelayEdit(k rowgroup.Key, id *sitesurvey.ID) *edit {
	if id == nil {
		return nil
	}
	apply := func(old string) (string, error) { return sitesurvey.RelayField.Write(old, k.NADKey(), *id) }
	return &edit{priority: immediate, apply: apply, value: *id}
}

// portUplinkEdit returns the edit that tells a port's node the uplink of its network, or nil if settings is nil.
func portUplinkEdit(k rowgroup.Key, settings *uplink.Settings) *edit {
	if settings == nil {
		return nil
	}
	apply := func(old string) (string, error) { return uplink.Field.Write(old, k.NADKey(), settings) }
	return &edit{priority: background, apply: apply, value: settings}
}

// nodeSubnetEdit returns the edit that tells a port's node its subnet, or nil if change is nil.
func nodeSubnetEdit(k rowgroup.Key, change *derived.NodeSubnetEdit) *edit {
	if change == nil {
		return nil
	}
	apply := func(old string) (string, error) { return nodesubnet.Field.Write(old, k.NADKey(), &change.Subnet) }
	if change.IsAwaited {
		return &edit{priority: immediate, apply: apply, value: change}
	}
	return &edit{priority: background, apply: apply, value: change}
}

// setEdit says which edit of a kind a port needs now; nil for none. It replaces the one that is still waiting.
func (l *loop) setEdit(k rowgroup.Key, kind editKind, e *edit) {
	if e == nil || l.learning.annotate == nil {
		l.edits.withdraw(k, kind)
		return
	}
	l.scheduleWrite(l.edits.put(k, l.state.PodUID(k), kind, e))
}

// scheduleWrite adds a task for a pod's waiting edits, if they need one. It may run beside the loop.
func (l *loop) scheduleWrite(pod *podEdits) {
	at, needed := l.edits.schedule(pod)
	if !needed {
		return
	}
	about := [priorities]string{background: "problems", rejection: "rejections", immediate: "pod " + pod.name}[at]
	l.learning.tasks.add(about, func(ctx context.Context) {
		writes := l.edits.beginWrite(pod, at)
		if len(writes) == 0 {
			return
		}
		err := l.write(ctx, pod.uid, writes)
		l.edits.endWrite(pod)
		if ctx.Err() != nil {
			return
		}
		l.pending.call(func(Database) {
			for _, w := range writes {
				l.handleWrite(pod, w, err)
			}
		})
		l.scheduleWrite(pod)
	})
}

// portWrite is one port's part of a write.
type portWrite struct {
	key   rowgroup.Key
	edits editSet

	// errs and changed say what has become of the edits when they were last applied.
	errs    [editKinds]error
	changed bool
}

// write makes the edits of one pod's ports in one request. It runs beside the loop.
func (l *loop) write(ctx context.Context, uid types.UID, writes []*portWrite) error {
	timeout := writeTimeout
	if slices.ContainsFunc(writes, func(w *portWrite) bool { return w.edits[previousAddressEdit] != nil }) {
		timeout = formerTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	k := writes[0].key
	return l.learning.annotate(ctx, k.Namespace(), k.Pod(), uid, l.annotation.String(), func(value string) (string, error) {
		for _, w := range writes {
			value = l.applyEdits(w, value)
		}
		return value, nil
	})
}

// applyEdits returns the annotation after a port's edits. An edit that fails doesn't stop the others: an invalid entry,
// for example, still gets the report which says so.
func (l *loop) applyEdits(w *portWrite, old string) string {
	value := old
	for kind, e := range w.edits {
		if e == nil {
			continue
		}
		var edited string
		w.errs[kind] = l.panics.Try("annotate", w.key.String(), func() (err error) {
			edited, err = e.apply(value)
			return err
		})
		if w.errs[kind] == nil {
			value = edited
		}
	}
	w.changed = value != old
	return value
}

// handleWrite passes the result of a write to a port's edits, and decides when to derive the port again.
func (l *loop) handleWrite(pod *podEdits, w *portWrite, requestErr error) {
	k := w.key
	repeated := l.edits.forget(pod, w)
	for kind, e := range w.edits {
		if e == nil {
			continue
		}
		err := cmp.Or(requestErr, w.errs[kind])
		switch {
		case err == nil && (w.changed || repeated):
			// A new sandbox may replace the entry before the loop has read the edit. The pod then seems unchanged.
			l.state.DueAt(k, time.Now().Add(minRetry))
		case err == nil:
		case apierrors.IsNotFound(err):
			// The source will report that the pod is gone or replaced.
		default:
			l.log.Warn("can't write into the pod's annotation", "what", editNames[kind], "pod", k.PodName(), "nad", k.NADKey(), "err", err)
			retry := minRetry
			if e.priority == background || editKind(kind) == recordEdit {
				retry = maxRetry // nothing waits for these
			}
			l.state.DueAt(k, time.Now().Add(retry))
		}
		if e.done != nil {
			e.done(err)
		}
	}
}

// editQueue holds the edits of ports' entries until they are written. A port has at most one waiting edit of each kind.
// Writing to all pods of a large network takes minutes. A fault that comes and goes meanwhile must not lengthen the queue,
// or be written when it is over. A pod has one write at a time, because its ports share an annotation and their writes
// would conflict. The zero value is ready for use.
type editQueue struct {
	mu   sync.Mutex
	pods map[string]*podEdits // by rowgroup.Key.PodName
}

// podEdits are the edits of one pod's ports. The name and the UID never change.
type podEdits struct {
	name string
	uid  types.UID

	ports   map[rowgroup.Key]portEdits
	writing bool
	// scheduled says at which priorities a task will look at the pod.
	scheduled [priorities]bool
}

// portEdits are the edits of one port.
type portEdits struct {
	waiting editSet
	// taken are the edits that were handed to a write whose result the loop has not seen yet.
	taken editSet
	// repeated means that an edit was dropped because it was equal to a taken one.
	repeated bool
}

// editSet has an edit, or nil, for each kind.
type editSet [editKinds]*edit

// put replaces a port's waiting edit of the same kind.
func (q *editQueue) put(k rowgroup.Key, uid types.UID, kind editKind, e *edit) *podEdits {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod := q.pods[k.PodName()]
	if pod != nil && pod.uid != uid {
		clear(pod.ports) // these were for a pod that is gone
		pod = nil
	}
	if pod == nil {
		pod = &podEdits{name: k.PodName(), uid: uid, ports: map[rowgroup.Key]portEdits{}}
		if q.pods == nil {
			q.pods = map[string]*podEdits{}
		}
		q.pods[pod.name] = pod
	}
	port := pod.ports[k]
	port.waiting[kind] = e
	if taken := port.taken[kind]; taken != nil && e.value != nil && reflect.DeepEqual(taken.value, e.value) {
		port.waiting[kind] = nil
		port.repeated = true
	}
	pod.ports[k] = port
	return pod
}

// withdraw drops a port's waiting edit of a kind, if there is one.
func (q *editQueue) withdraw(k rowgroup.Key, kind editKind) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod := q.pods[k.PodName()]
	if pod == nil {
		return
	}
	if port, ok := pod.ports[k]; ok {
		port.waiting[kind] = nil
		pod.ports[k] = port
	}
}

// schedule reports whether the caller has to add a task for a pod's waiting edits, and at which priority.
func (q *editQueue) schedule(pod *podEdits) (highest priority, needed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	highest, waiting := pod.highestWaiting()
	if pod.writing || !waiting {
		return 0, false
	}
	needed = !pod.scheduled[highest]
	pod.scheduled[highest] = true
	return highest, needed
}

// highestWaiting returns the highest priority of the waiting edits, or false if there are none.
func (pod *podEdits) highestWaiting() (highest priority, found bool) {
	for _, port := range pod.ports {
		for _, e := range port.waiting {
			if e != nil {
				highest = max(highest, e.priority)
				found = true
			}
		}
	}
	return highest, found
}

// beginWrite hands all waiting edits of a pod to the task that was scheduled at a priority. It returns nil if there
// are none, or if another task is writing.
func (q *editQueue) beginWrite(pod *podEdits, at priority) (writes []*portWrite) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.dropIdle(pod)
	pod.scheduled[at] = false
	if pod.writing {
		return nil
	}
	for k, port := range pod.ports {
		if port.waiting == (editSet{}) {
			continue
		}
		writes = append(writes, &portWrite{key: k, edits: port.waiting})
		for kind, e := range port.waiting {
			if e != nil {
				port.taken[kind] = e
			}
		}
		port.waiting = editSet{}
		pod.ports[k] = port
	}
	pod.writing = len(writes) > 0
	return writes
}

// endWrite allows the pod's next write.
func (q *editQueue) endWrite(pod *podEdits) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pod.writing = false
}

// forget notes that the loop has seen the result of a port's write. It reports whether an equal edit was dropped meanwhile.
func (q *editQueue) forget(pod *podEdits, written *portWrite) (repeated bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	port := pod.ports[written.key]
	for kind, e := range written.edits {
		if port.taken[kind] == e {
			port.taken[kind] = nil
		}
	}
	repeated = port.repeated
	port.repeated = repeated && port.taken != editSet{}
	pod.ports[written.key] = port
	q.dropIdle(pod)
	return repeated
}

// dropIdle drops a pod's ports that have no edits, and then the pod if no task needs it.
func (q *editQueue) dropIdle(pod *podEdits) {
	maps.DeleteFunc(pod.ports, func(_ rowgroup.Key, port portEdits) bool { return port == portEdits{} })
	hasTask := pod.writing || pod.scheduled != [priorities]bool{}
	if q.pods[pod.name] == pod && len(pod.ports) == 0 && !hasTask {
		delete(q.pods, pod.name)
	}
}
