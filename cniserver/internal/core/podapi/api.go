// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// API is the part of cniserver.Pods that this package uses. The methods are documented there.
type API interface {
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	AnnotatePod(ctx context.Context, namespace, name string, uid ktypes.UID, annotation string, change func(old string) (string, error)) error
	PodProblems(ctx context.Context, namespace, name string, since time.Time) ([]string, error)
	ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error)
	Event(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string) error
}

// FullAPI is API with the optional interfaces of cniserver.FullPods, which are documented there.
type FullAPI interface {
	API
	problemEventLister
	eventAnnotator
	kubeVirtGetter
	boundedPodLister
	readPodAnnotator
}

type (
	problemEventLister interface {
		PodProblemEvents(ctx context.Context, namespace, name string, since time.Time) ([]corev1.Event, error)
	}
	eventAnnotator interface {
		AnnotatedEvent(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string, annotations map[string]string) error
	}
	kubeVirtGetter interface {
		GetKubeVirtObject(ctx context.Context, kind, namespace, name string) (*unstructured.Unstructured, error)
	}
	boundedPodLister interface {
		ListPodsUpTo(ctx context.Context, namespace string, limit int) (pods []*corev1.Pod, ok bool, err error)
	}
	readPodAnnotator interface {
		AnnotateReadPod(ctx context.Context, pod *corev1.Pod, annotation string, change func(old string) (string, error)) error
	}
)

// resolvedAPI offers every optional method: the API's own, or else a fallback.
type resolvedAPI struct {
	API
	eventAnnotator
	kubeVirtGetter
	boundedPodLister
	readPodAnnotator
	// readProblems returns what the controller has reported on a pod since a time.
	readProblems func(ctx context.Context, namespace, name string, since time.Time) ([]podevent.Problem, error)
	// missing lists the optional interfaces for which a fallback is used.
	missing []string
}

// resolveOptionalMethods finds out which optional interfaces an API implements.
func resolveOptionalMethods(api API) resolvedAPI {
	f := fallbackAPI{api}
	r := resolvedAPI{API: api, readProblems: f.readProblems}
	if lister, ok := api.(problemEventLister); ok {
		r.readProblems = problemEventReader{lister}.readProblems
	} else {
		r.missing = append(r.missing, "ProblemEventLister")
	}
	r.eventAnnotator = implementationOrFallback[eventAnnotator](&r, "EventAnnotator", f)
	r.kubeVirtGetter = implementationOrFallback[kubeVirtGetter](&r, "KubeVirtGetter", f)
	r.boundedPodLister = implementationOrFallback[boundedPodLister](&r, "BoundedPodLister", f)
	r.readPodAnnotator = implementationOrFallback[readPodAnnotator](&r, "ReadPodAnnotator", f)
	return r
}

// implementationOrFallback returns the API if it implements T. Otherwise it records name as missing, and returns the fallback.
func implementationOrFallback[T any](r *resolvedAPI, name string, fallback T) T {
	if own, ok := r.API.(T); ok {
		return own
	}
	r.missing = append(r.missing, name)
	return fallback
}

// problemEventReader reads the details of a problem, such as its address, from the annotations of its Event.
type problemEventReader struct{ api problemEventLister }

func (r problemEventReader) readProblems(ctx context.Context, namespace, name string, since time.Time) ([]podevent.Problem, error) {
	events, err := r.api.PodProblemEvents(ctx, namespace, name, since)
	var problems []podevent.Problem
	for _, e := range events {
		problems = append(problems, podevent.NewProblem(e.Reason, e.Message, e.Annotations))
	}
	return problems, err
}

// fallbackAPI provides the optional methods, as far as the required ones allow.
type fallbackAPI struct{ api API }

// readProblems parses the details of a problem, such as its address, from its message.
func (f fallbackAPI) readProblems(ctx context.Context, namespace, name string, since time.Time) ([]podevent.Problem, error) {
	lines, err := f.api.PodProblems(ctx, namespace, name, since)
	var problems []podevent.Problem
	for _, line := range lines {
		problems = append(problems, podevent.ParseProblem(line))
	}
	return problems, err
}

// AnnotatedEvent creates the Event without its annotations.
func (f fallbackAPI) AnnotatedEvent(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string, _ map[string]string) error {
	return f.api.Event(ctx, namespace, name, uid, eventType, reason, message)
}

// GetKubeVirtObject answers like a cluster without KubeVirt.
func (fallbackAPI) GetKubeVirtObject(_ context.Context, kind, _, name string) (*unstructured.Unstructured, error) {
	return nil, apierrors.NewNotFound(schema.GroupResource{Group: "kubevirt.io", Resource: kind}, name)
}

// ListPodsUpTo ignores the limit.
func (f fallbackAPI) ListPodsUpTo(ctx context.Context, namespace string, _ int) ([]*corev1.Pod, bool, error) {
	pods, err := f.api.ListPods(ctx, namespace, nil)
	return pods, true, err
}

// AnnotateReadPod falls back to AnnotatePod, which reads the pod again.
func (f fallbackAPI) AnnotateReadPod(ctx context.Context, pod *corev1.Pod, annotation string, change func(old string) (string, error)) error {
	return f.api.AnnotatePod(ctx, pod.Namespace, pod.Name, podnet.UID(pod), annotation, change)
}
