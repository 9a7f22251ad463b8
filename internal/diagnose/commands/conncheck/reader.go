// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// reader reads objects when they are first needed, and each only once.
type reader struct {
	pods            func(namespace string) ([]*corev1.Pod, error)
	policies        func(namespace string) ([]parsedPolicy, error)
	namespaceLabels func(name string) (map[string]string, error)
	nad             func(name string) (nadconfig.Config, error)
	labels          func(*corev1.Pod) vmlabels.View
	// visiblePods returns the pods of all namespaces, or else those of the question's namespaces.
	visiblePods func() podList
}

func newReader(ctx context.Context, objects Objects, q Question) *reader {
	r := &reader{
		pods:            cached(func(namespace string) ([]*corev1.Pod, error) { return readPods(ctx, objects, namespace) }),
		policies:        cached(func(namespace string) ([]parsedPolicy, error) { return readPolicies(ctx, objects, namespace) }),
		namespaceLabels: cached(func(name string) (map[string]string, error) { return readNamespaceLabels(ctx, objects, name) }),
		nad:             cached(func(name string) (nadconfig.Config, error) { return readNAD(ctx, objects, name, q.PluginType) }),
	}
	r.labels = q.Labels
	if r.labels == nil {
		r.labels = func(pod *corev1.Pod) vmlabels.View { return vmlabels.View{Labels: pod.Labels} }
	}
	r.visiblePods = sync.OnceValue(func() podList { return r.listVisiblePods(q.From.Namespace, q.To.Namespace) })
	return r
}

func cached[V any](read func(key string) (V, error)) func(string) (V, error) {
	results := map[string]func() (V, error){}
	return func(key string) (V, error) {
		if results[key] == nil {
			results[key] = sync.OnceValues(func() (V, error) { return read(key) })
		}
		return results[key]()
	}
}

// ReadError describes an error in reading something, which may be nil. It replaces the API server's long message about a missing right.
func ReadError(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case apierrors.IsForbidden(err):
		return errors.New("you may not read " + what)
	}
	return fmt.Errorf("read %s: %w", what, err)
}

// podList holds pods. If err is set, it is complete only for some namespaces.
type podList struct {
	pods       []*corev1.Pod
	err        error
	namespaces []string
}

func (r *reader) listVisiblePods(namespaces ...string) podList {
	all, err := r.pods("")
	if err == nil {
		return podList{pods: all}
	}
	list := podList{err: err}
	for _, namespace := range slices.Compact(namespaces) {
		if pods, err := r.pods(namespace); err == nil {
			list.pods = append(list.pods, pods...)
			list.namespaces = append(list.namespaces, namespace)
		}
	}
	return list
}

// readPods returns the pods of a namespace that may have ports.
func readPods(ctx context.Context, objects Objects, namespace string) (pods []*corev1.Pod, err error) {
	err = objects.EachPod(ctx, namespace, "", func(page []corev1.Pod) error {
		for _, pod := range page {
			if !podend.Completed(&pod) && podnet.AnnotationKeyOf(&pod).Value(&pod) != "" {
				pod.ManagedFields = nil
				pods = append(pods, &pod)
			}
		}
		return nil
	})
	if namespace == "" {
		return pods, ReadError("the pods of all namespaces", err)
	}
	return pods, ReadError("the pods of namespace "+namespace, err)
}

func readPolicies(ctx context.Context, objects Objects, namespace string) (policies []parsedPolicy, err error) {
	err = objects.EachPolicy(ctx, namespace, func(object *unstructured.Unstructured) {
		p, invalid := policy.ParsePolicy(object)
		policies = append(policies, parsedPolicy{Policy: p, invalid: invalid, object: object})
	})
	slices.SortFunc(policies, func(a, b parsedPolicy) int { return strings.Compare(a.Name, b.Name) })
	return policies, ReadError("the MultiNetworkPolicies of namespace "+namespace, err)
}

func readNamespaceLabels(ctx context.Context, objects Objects, name string) (map[string]string, error) {
	written, err := objects.NamespaceLabels(ctx, name)
	if err != nil {
		return nil, ReadError("the labels of namespace "+name, err)
	}
	labels := map[string]string{corev1.LabelMetadataName: name}
	maps.Copy(labels, written)
	return labels, nil
}

// readNAD reads the NAD with a "namespace/name". A missing one counts as one of ours that is invalid.
func readNAD(ctx context.Context, objects Objects, nad, pluginType string) (nadconfig.Config, error) {
	namespace, name, _ := strings.Cut(nad, "/")
	config, err := objects.NADConfig(ctx, namespace, name)
	switch {
	case apierrors.IsNotFound(err):
		return nadconfig.Config{Ours: true, Err: err}, nil
	case err != nil:
		return nadconfig.Config{}, ReadError("NetworkAttachmentDefinition "+nad, err)
	}
	return nadconfig.Read(nad, config, pluginType), nil
}
