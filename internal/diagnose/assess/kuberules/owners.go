// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kuberules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// AppLabel is the label that says which daemon a pod runs.
const AppLabel = "app.kubernetes.io/name"

// failedCreate is the reason of the Event with which each kind of owner reports that the API server has rejected a pod.
const failedCreate = "FailedCreate"

// Owner is an object that creates a daemon's pods.
type Owner struct {
	Kind string
	// Pod is its template, as a pod.
	Pod *corev1.Pod
	// Desired is the number of pods that it asks for.
	Desired int
	// IsUpdating says that not all pods have the latest template yet.
	IsUpdating bool

	namespace, name  string
	uid              types.UID
	created, changed time.Time
	// existing counts the pods that it has created.
	existing int
	// waitsForNothing says that its controller creates the missing pods without waiting for other pods.
	waitsForNothing bool
	// failure is the reason and message of a condition which says that it can't create pods.
	failure string
}

// App returns the name of the owner's daemon.
func (o Owner) App() string { return o.Pod.Labels[AppLabel] }

func newOwner(kind string, meta metav1.ObjectMeta, template corev1.PodTemplateSpec, desired, existing int32) Owner {
	return Owner{
		Kind: kind, Pod: &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}, Desired: int(desired),
		namespace: meta.Namespace, name: meta.Name, uid: meta.UID, created: meta.CreationTimestamp.Time, changed: lastChange(meta), existing: int(existing),
	}
}

// OfDaemonSet reads a DaemonSet. It has no condition for a rejected pod. Its controller creates the pods in rounds and counts them from
// a cache, so a pod can be missing for a while without any fault.
func OfDaemonSet(d *appsv1.DaemonSet) Owner {
	s := d.Status
	o := newOwner("DaemonSet", d.ObjectMeta, d.Spec.Template, s.DesiredNumberScheduled, s.CurrentNumberScheduled)
	o.IsUpdating = s.ObservedGeneration < d.Generation || s.UpdatedNumberScheduled < s.DesiredNumberScheduled
	o.waitsForNothing = true
	return o
}

// OfDeployment reads a Deployment, which repeats the condition ReplicaFailure of its ReplicaSets.
func OfDeployment(d *appsv1.Deployment) Owner {
	s := d.Status
	desired := ptr.Deref(d.Spec.Replicas, 1)
	o := newOwner("Deployment", d.ObjectMeta, d.Spec.Template, desired, s.Replicas)
	o.IsUpdating = s.ObservedGeneration < d.Generation || s.UpdatedReplicas < max(desired, s.Replicas)
	for _, c := range s.Conditions {
		lacksPod := c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue && c.Reason == failedCreate
		lacksReplicaSet := c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse && c.Reason == "ReplicaSetCreateError"
		if lacksPod || lacksReplicaSet {
			o.failure = withMessage(c.Reason, c.Message)
		}
	}
	return o
}

// OfReplicaSet reads a ReplicaSet that belongs to no Deployment.
func OfReplicaSet(r *appsv1.ReplicaSet) Owner {
	o := newOwner("ReplicaSet", r.ObjectMeta, r.Spec.Template, ptr.Deref(r.Spec.Replicas, 1), r.Status.Replicas)
	for _, c := range r.Status.Conditions {
		if c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue && c.Reason == failedCreate {
			o.failure = withMessage(c.Reason, c.Message)
		}
	}
	return o
}

// OfStatefulSet reads a StatefulSet, which by default creates a pod only when those before it are ready.
func OfStatefulSet(set *appsv1.StatefulSet) Owner {
	s := set.Status
	desired := ptr.Deref(set.Spec.Replicas, 1)
	o := newOwner("StatefulSet", set.ObjectMeta, set.Spec.Template, desired, s.Replicas)
	o.IsUpdating = s.ObservedGeneration < set.Generation || s.UpdatedReplicas < desired
	o.waitsForNothing = s.ObservedGeneration > 0 && s.AvailableReplicas == s.Replicas
	return o
}

// OfJob reads a Job. One that is complete or suspended asks for no pod.
func OfJob(j *batchv1.Job) Owner {
	o := newOwner("Job", j.ObjectMeta, j.Spec.Template, 1, j.Status.Active+j.Status.Succeeded)
	ended := ptr.Deref(j.Status.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{}) // A pod passes through here to the counters.
	o.existing += len(ended.Succeeded)
	o.waitsForNothing = j.Status.StartTime != nil && j.Status.Failed == 0 && len(ended.Failed) == 0 // After a pod has failed, the Job pauses.
	for _, c := range j.Status.Conditions {
		switch {
		case c.Status != corev1.ConditionTrue:
		case c.Type == batchv1.JobComplete, c.Type == batchv1.JobSuspended:
			o.Desired = 0
		case c.Type == batchv1.JobFailed:
			o.failure = withMessage(c.Reason, c.Message)
		}
	}
	return o
}

func (o Owner) lacksPods() bool { return o.existing < o.Desired || o.failure != "" }

// isFor reports whether the owner wants a pod for a node, or for all nodes if the name is "". node is nil if it was not read.
func (o Owner) isFor(name string, node *corev1.Node) bool {
	if o.Kind != "DaemonSet" || name == "" {
		return o.Kind != "DaemonSet" && name == ""
	}
	if node == nil {
		return true
	}
	isSelected, _ := nodeaffinity.GetRequiredNodeAffinity(o.Pod).Match(node) // An invalid term selects no node.
	return isSelected
}

// owns reports whether an Event is about the owner, or about one of its ReplicaSets, which have its name and a hash.
func (o Owner) owns(about corev1.ObjectReference) bool {
	if o.Kind == "Deployment" && about.Kind == "ReplicaSet" {
		hash, isOwn := strings.CutPrefix(about.Name, o.name+"-")
		return isOwn && !strings.Contains(hash, "-")
	}
	return about.Kind == o.Kind && about.Name == o.name && (about.UID == "" || about.UID == o.uid)
}

func (f *Facts) obstacleOfOwner(now time.Time, owner Owner) (Obstacle, bool) {
	if !owner.lacksPods() {
		return Obstacle{}, false
	}
	name := fmt.Sprintf("%s %s/%s", owner.Kind, owner.namespace, owner.name)
	o := Obstacle{
		App:         owner.App(),
		Observed:    fmt.Sprintf("%s has %d of %d pods", name, owner.existing, owner.Desired),
		Cause:       finding.Cause{Name: PodNotCreated},
		Remedy:      "correct what the message names; for a quota or Pod Security, preflight prints the chart value or label to set",
		IsTentative: !owner.waitsForNothing && owner.failure == "",
		fault:       name,
	}
	if owner.existing >= owner.Desired {
		o.Observed = name + " can't create the pods of its rollout"
	}
	// A condition keeps the message of the first failure, so an Event is more recent.
	event := newest(slices.Concat(slices.Collect(maps.Values(f.events))...), func(e *corev1.Event) bool {
		isOver := owner.isActive(now) && lastSeen(e).Before(f.lastCreated[owner.App()])
		return e.Reason == failedCreate && owner.owns(e.InvolvedObject) && !isOver
	})
	var said string
	switch {
	case event != nil && (owner.failure == "" || strings.HasPrefix(owner.failure, failedCreate)):
		said = "reports " + withMessage(event.Reason, event.Message)
	case owner.failure != "":
		said = "reports " + owner.failure
	case o.IsTentative, owner.isActive(now):
		return Obstacle{}, false
	case f.EventsError != nil:
		said = "lacks pods, and its Events could not be read: " + quote(f.EventsError.Error())
		o.Remedy = "have a user who may list Events in the daemons' namespace run this command"
	default:
		said = "lacks pods, and no Event says why"
		o.Remedy = "if this lasts, check that kube-controller-manager is running"
	}
	o.Cause.Text = fmt.Sprintf("%s %s %s", owner.Kind, owner.name, said)
	return o, true
}
