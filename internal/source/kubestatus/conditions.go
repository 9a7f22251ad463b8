// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"context"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// What OVN-Kubernetes writes into status.status of a NetworkQoS.
const (
	qosApplied    = "NetworkQoS Destinations applied"
	qosNotApplied = "NetworkQoS Destinations not correctly applied"
)

const (
	// maxConditionMessage is the API's limit for the message of a condition.
	maxConditionMessage = 32768
	// maxZoneMessage is the limit with zones, for the message in JSON. Each zone repeats a mistake in an object, which
	// etcd limits to 1.5 MiB. That holds about 650 conditions with the longest message. Further zones only log a warning.
	maxZoneMessage = 2000
)

// SetCompiled records which revision of a policy or QoS the controller's next reports are about. nil means that the object
// is gone. Without this call, a report is about the revision in the cache.
func (w *Writer) SetCompiled(kind, namespace, name string, from *unstructured.Unstructured) {
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.compiled == nil {
		w.compiled = map[objectName]revision{}
	}
	if from == nil {
		delete(w.compiled, o)
		return
	}
	w.compiled[o] = revisionOf(from)
}

// reportedRevision returns the revision that a report on a policy or QoS is about. If the controller has last found the object
// gone, that is the zero revision: the cached object is a new one, which it has yet to read. w.mu is held.
func (w *Writer) reportedRevision(o objectName, cached *unstructured.Unstructured) revision {
	compiled, exists := w.compiled[o]
	// A wrapper of the source may have given the controller a copy without the UID or the generation.
	isUnnamed := exists && (compiled.uid == "" || compiled.generation == 0)
	if w.compiled == nil || isUnnamed {
		return revisionOf(cached)
	}
	return compiled
}

// SetProblems records the problems that the controller has found in an object, by their reasons, and has its condition
// written. It ignores kinds that have no condition.
func (w *Writer) SetProblems(kind, namespace, name string, problems map[string]string) {
	if Kinds()[kind] == nil {
		return
	}
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.problems, o)
	object := w.cluster.Object(kind, namespace, name)
	if object == nil {
		return
	}
	if len(problems) > 0 {
		w.problems[o] = problems
	}
	w.judged[o] = w.reportedRevision(o, object)
	w.conditions.Add(o)
}

// SetServed records whether a policy or QoS concerns our networks, and reports whether that is new. An object
// that doesn't loses its condition, which would claim that its rules are in effect.
func (w *Writer) SetServed(kind, namespace, name string, served bool) (changed bool) {
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, reported := w.judged[o]
	changed = w.unserved[o] == served
	if changed {
		delete(w.judged, o)
	}
	object := w.cluster.Object(kind, namespace, name)
	if served || object == nil {
		delete(w.unserved, o)
		return changed
	}
	w.unserved[o] = true
	mayHaveCondition := reported || w.cluster.MayLackStatus(kind) || conditionIndex(object, w.author) >= 0
	if changed && mayHaveCondition {
		w.conditions.Add(o)
	}
	return changed
}

// writeConditions writes into the status of policies and QoS whether the zone has applied them,
// until ctx ends.
func (w *Writer) writeConditions(ctx context.Context) error {
	return workOff(ctx, w.conditions, func(name objectName) {
		if !w.writeCondition(ctx, name) {
			w.conditions.AddAfter(name, errorPause)
		}
	})
}

// workOff calls work for the objects in a queue, one at a time, until ctx ends.
func workOff(ctx context.Context, queue workqueue.TypedDelayingInterface[objectName], work func(objectName)) error {
	context.AfterFunc(ctx, queue.ShutDown)
	for {
		name, ended := queue.Get()
		if ended || ctx.Err() != nil {
			return ctx.Err()
		}
		work(name)
		queue.Done(name)
	}
}

// writeCondition writes the condition of one object. It returns false if that has to be tried again. If the
// server refuses it, for example because the CRD has no status, there is no second try.
func (w *Writer) writeCondition(ctx context.Context, name objectName) bool {
	object := w.cluster.Object(name.kind, name.Namespace, name.Name)
	if object == nil && w.relay != nil {
		w.relay.forget(name)
	}
	if object == nil || w.cluster.HasNoStatusSubresource(name.kind) {
		return true
	}
	w.mu.Lock()
	problems := w.problems[name]
	judged := w.judged[name]
	unserved := w.unserved[name]
	isIdle := w.idle.Has(name)
	w.mu.Unlock()
	if !unserved && judged != revisionOf(object) {
		return true // the controller reports again
	}
	v := verdictOn(object, w.author, problems)
	v.Withdrawn = unserved || isIdle && !v.isNeededWhileIdle(w.author, object)
	if w.relays(name.kind) && w.relay.deliver(object, v) {
		return true
	}
	var err error
	if v.Withdrawn {
		err = w.withdrawCondition(ctx, object)
	} else {
		err = w.updateStatus(ctx, object, problems)
	}
	switch {
	case err == nil, apierrors.IsNotFound(err), apierrors.IsConflict(err): // the object is gone or was replaced
		return true
	case ctx.Err() != nil:
		return false
	}
	w.log.Warn("can't write a condition", "kind", name.kind, "object", name.String(), "err", err)
	return isRefusal(err)
}

// isRefusal reports whether the API server would answer the same write with the same error.
func isRefusal(err error) bool {
	return apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err) ||
		apierrors.IsMethodNotSupported(err) || isTooLarge(err)
}

// isTooLarge reports whether a request exceeds a limit of the API server or of etcd. The API server passes etcd's errors
// on as internal errors, which differ from others only in their text.
func isTooLarge(err error) bool {
	return apierrors.IsRequestEntityTooLargeError(err) ||
		strings.Contains(err.Error(), "etcdserver: request is too large") ||
		strings.Contains(err.Error(), "trying to send message larger than max")
}

// updateStatus writes the condition for these problems, unless the object has it.
func (w *Writer) updateStatus(ctx context.Context, object *unstructured.Unstructured, problems map[string]string) error {
	// Without the real status, each write would come back as a change that lacks the condition, and cause the next.
	if w.cluster.MayLackStatus(object.GetKind()) && conditionIndex(object, w.author) < 0 {
		live, err := w.resourceOf(object).Get(ctx, object.GetName(), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if revisionOf(live) != revisionOf(object) {
			return nil // the controller reports on the new revision
		}
		object = live
	}
	status, changed := statusOf(object, w.author, problems, time.Now())
	if !changed {
		return nil
	}
	if err := w.withdrawSharedCondition(ctx, object); err != nil {
		return err
	}
	return w.applyStatus(ctx, object, w.author.manager(object.GetKind()), status)
}

// applyStatus replaces a field manager's part of an object's status. nil removes it.
func (w *Writer) applyStatus(ctx context.Context, object *unstructured.Unstructured, manager string, status map[string]any) error {
	options := metav1.ApplyOptions{FieldManager: manager, Force: true}
	return w.cluster.WriteCondition(ctx, object, func(ctx context.Context) error {
		_, err := w.resourceOf(object).ApplyStatus(ctx, object.GetName(), statusPatch(object, status), options)
		return err
	})
}

// statusPatch returns what is applied to give an object a status, which may be nil.
func statusPatch(object *unstructured.Unstructured, status map[string]any) *unstructured.Unstructured {
	patch := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": object.GetAPIVersion(),
		"kind":       object.GetKind(),
		"metadata":   map[string]any{"namespace": object.GetNamespace(), "name": object.GetName(), "uid": string(object.GetUID())},
	}}
	if status != nil {
		patch.Object["status"] = status
	}
	return patch
}

func (w *Writer) resourceOf(object *unstructured.Unstructured) dynamic.ResourceInterface {
	resource := object.GroupVersionKind().GroupVersion().WithResource(Kinds()[object.GetKind()][0].Resource)
	return w.dynamic.Resource(resource).Namespace(object.GetNamespace())
}

// statusOf returns the part of an object's status that says whether a zone has applied it. changed
// is false if the object has that status already.
func statusOf(object *unstructured.Unstructured, by author, problems map[string]string, now time.Time) (status map[string]any, changed bool) {
	condition := verdictOn(object, by, problems).condition(by, object.GetKind())
	var before struct {
		Status     string             `json:"status"`
		Conditions []metav1.Condition `json:"conditions"`
	}
	if old, ok := object.Object["status"].(map[string]any); ok {
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(old, &before); err != nil {
			before.Conditions = nil // a status that can't be read is replaced
		}
	}
	condition.LastTransitionTime = metav1.NewTime(now.UTC().Truncate(time.Second)) // kept only if the status changes
	changed = meta.SetStatusCondition(&before.Conditions, condition)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(meta.FindStatusCondition(before.Conditions, condition.Type))
	if err != nil {
		return nil, false // can't happen with the fields of a condition
	}
	status = map[string]any{"conditions": []any{fields}}
	if by.speaksForZone(object.GetKind()) && by.zone == "" {
		whole := qosApplied
		if len(problems) > 0 {
			whole = qosNotApplied
		}
		status["status"], changed = whole, changed || before.Status != whole
	}
	return status, changed
}

// cut makes a text a plain line of at most so many bytes.
func cut(s string, most int) string { return plaintext.Shorten(plaintext.Escape(s), most) }

// UseSparseConditions makes the zone omit its condition from a policy or QoS that selects none of its pods and has no
// problem. This is not the default, because scripts may wait for the condition of any zone. Without zones
// it has no effect. Call it before Run.
func (w *Writer) UseSparseConditions() {
	if w.author.zone != "" {
		w.idle = sets.New[objectName]()
	}
}

// SetIdle records whether a policy or QoS selects no pod in the zone. It returns true if the condition now waits for the next
// Report, which follows the write of the rules.
func (w *Writer) SetIdle(kind, namespace, name string, isIdle bool) (changed bool) {
	if w.idle == nil || w.author.speaksForZone(kind) { // OVN-Kubernetes' cluster manager waits for all zones
		return false
	}
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle.Has(o) == isIdle {
		return false
	}
	if isIdle {
		w.idle.Insert(o)
	} else {
		w.idle.Delete(o)
	}
	delete(w.judged, o)
	return true
}

// isNeededWhileIdle reports whether a zone in which an object selects no pod shows a verdict all the same. A true condition
// stays until the object changes, so that pods which come and go cause no further writes.
func (v verdict) isNeededWhileIdle(by author, object *unstructured.Unstructured) bool {
	shown := conditionOf(object, by)
	return v.Failure != "" || shown != nil && shown.Status == metav1.ConditionTrue && shown.ObservedGeneration == v.Generation
}

// TrimConditions removes the conditions of other zones from a policy or QoS, to save memory. They become nil, so that ours
// stay at their places in the list.
func (w *Writer) TrimConditions(u *unstructured.Unstructured) {
	field, _, _ := unstructured.NestedFieldNoCopy(u.Object, "status", "conditions")
	conditions, _ := field.([]any)
	own := []int{conditionIndex(u, w.author), conditionIndex(u, author{zone: w.author.zone})}
	for i := range conditions {
		if !slices.Contains(own, i) {
			conditions[i] = nil
		}
	}
}
