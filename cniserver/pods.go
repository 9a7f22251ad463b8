// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
)

// Pods gives access to the pods: in the Kubernetes API, or in a directory of objects.
// It should also implement the optional interfaces of [FullPods]. [New] logs those that it lacks.
//
// If it has a method CountNodes(context.Context) (int, error), the servers of a large cluster report a fault that they share at a
// bounded rate in all. Otherwise each writes up to ten entries a second.
type Pods interface {
	// GetPod returns a pod as it is now. If there is none, apierrors.IsNotFound holds for the error.
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	// AnnotatePod sets an annotation to what change returns for its old value; "" stands for an annotation that is not
	// set. If another client changes it meanwhile, change is called again. If the pod is gone or has another UID, the
	// error is that of GetPod for a missing pod. UIDs are those of podnet.UID, here and in Event.
	AnnotatePod(ctx context.Context, namespace, name string, uid ktypes.UID, annotation string, change func(old string) (string, error)) error
	// PodProblems returns what the controller has reported on a pod since the given time, or what is wrong with the pod
	// now. Each problem has the form "reason: message".
	PodProblems(ctx context.Context, namespace, name string, since time.Time) ([]string, error)
	// ListPods returns the pods of a namespace that have all of these labels. The namespace ""
	// stands for the whole cluster.
	ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error)
	// FollowPods calls changed for each pod of a node, and again whenever one changes, until ctx
	// ends. It makes one call at a time. changed must not modify the pod.
	FollowPods(ctx context.Context, node string, changed func(*corev1.Pod)) error
	// Event creates an Event on the pod with this UID.
	Event(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string) error
}

// ProblemEventLister is an optional interface of Pods. The server uses it instead of PodProblems, and then takes the
// details of a problem, such as its address, from the Event's annotations. Without it, the server has to find them in
// the message.
type ProblemEventLister interface {
	// PodProblemEvents is like PodProblems, but returns each problem as the controller's Event.
	PodProblemEvents(ctx context.Context, namespace, name string, since time.Time) ([]corev1.Event, error)
}

// EventAnnotator is an optional interface of Pods. The server uses it instead of Event. Without it, an Event names
// its network only in the message.
type EventAnnotator interface {
	// AnnotatedEvent is like Event, and also sets the Event's annotations.
	AnnotatedEvent(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string, annotations map[string]string) error
}

// KubeVirtGetter is an optional interface of Pods. Without it, a VM can't migrate to another namespace.
type KubeVirtGetter interface {
	// GetKubeVirtObject reads a VirtualMachineInstance or VirtualMachineInstanceMigration of kubevirt.io/v1.
	// It returns the API server's errors.
	GetKubeVirtObject(ctx context.Context, kind, namespace, name string) (*unstructured.Unstructured, error)
}

// BoundedPodLister is an optional interface of Pods. Before a RELEASE, the server may have to search a namespace, or
// the whole cluster, for a pod with the same MAC address. Without this interface it uses ListPods, which has no limit.
type BoundedPodLister interface {
	// ListPodsUpTo returns the pods of a namespace as they are now, or false if there are more than limit.
	// The server then leaves the lease to expire.
	ListPodsUpTo(ctx context.Context, namespace string, limit int) (pods []*corev1.Pod, ok bool, err error)
}

// ReadPodAnnotator is an optional interface of Pods. It saves each ADD two reads of its pod.
type ReadPodAnnotator interface {
	// AnnotateReadPod is like AnnotatePod for a pod that GetPod has returned, and that may have changed since.
	AnnotateReadPod(ctx context.Context, pod *corev1.Pod, annotation string, change func(old string) (string, error)) error
}

// FullPods is Pods with its optional interfaces. A wrapper that embeds FullPods instead of Pods keeps them.
// Later releases may add interfaces to it.
type FullPods interface {
	Pods
	ProblemEventLister
	EventAnnotator
	KubeVirtGetter
	BoundedPodLister
	ReadPodAnnotator
}

// This assertion ensures that FullPods includes every method for which package podapi has a fallback.
var _ podapi.FullAPI = FullPods(nil)
