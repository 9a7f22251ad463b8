// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Reader reads the pods of a cluster, and knows the cluster's annotation key and how its MAC addresses are derived.
type Reader struct {
	api         resolvedAPI
	annotation  podnet.AnnotationKey
	clusterID   string
	shared      sharedPodReads
	tooManyPods sync.Map // namespace to the time when it had more than maxCandidates pods
	adopted     sync.Map // namespace to its recent adoptedReader
}

// NewReader returns a Reader of the pods in api.
func NewReader(api API, annotation podnet.AnnotationKey, clusterID string) *Reader {
	return &Reader{api: resolveOptionalMethods(api), annotation: annotation, clusterID: clusterID, shared: sharedPodReads{api: api}}
}

// MissingOptionalInterfaces returns the names, in package cniserver, of the optional interfaces that the API lacks.
func (r *Reader) MissingOptionalInterfaces() []string { return r.api.missing }

// Annotation returns the key of the annotation that has the attachments' entries.
func (r *Reader) Annotation() podnet.AnnotationKey { return r.annotation }

// ClusterID returns the identifier from which the cluster's MAC addresses derive.
func (r *Reader) ClusterID() string { return r.clusterID }

// GetPod returns the pod with a name. If there is none, apierrors.IsNotFound holds for the error.
func (r *Reader) GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	return r.api.GetPod(ctx, namespace, name)
}

// GetPodFor is GetPod for the CNI call about an interface.
func (r *Reader) GetPodFor(ctx context.Context, ifname, namespace, name string) (*corev1.Pod, error) {
	return r.readsFor(ifname).GetPod(ctx, namespace, name)
}

// ListAll returns the pods of all namespaces. Concurrent callers, such as the VLANs of a trunk, share their requests.
func (r *Reader) ListAll(ctx context.Context) ([]*corev1.Pod, error) {
	return r.shared.ListPods(ctx, corev1.NamespaceAll, nil)
}

// PodOf returns the pod of an attachment, or nil if it is gone, even if a new pod has its name.
func (r *Reader) PodOf(ctx context.Context, a state.Attachment) (*corev1.Pod, error) {
	pod, err := r.GetPodFor(ctx, a.IfName, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) || err == nil && podnet.UID(pod) != a.UID {
		return nil, nil
	}
	return pod, err
}
