// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// maxCandidates is how many pods are searched for a MAC address. The API server has no index of annotations, so
// without a limit each search would cost as much as the cluster is large.
const maxCandidates = 500

// tooManyPodsTTL is how long a namespace counts as having too many pods. Even counting them makes the API server read
// them all.
const tooManyPodsTTL = 10 * time.Minute

// ErrTooManyCandidates reports that more than maxCandidates pods can have a MAC address.
var ErrTooManyCandidates = errors.New("too many pods can have the MAC address")

// MACCandidates returns the pods that can have taken over an attachment's MAC address. If the address was asked for,
// that is any pod. If it derives from a name, or a guest still runs with it, only the pod of that name or the pods of
// that virtual machine can have it, unless the guest has migrated to a VM in another namespace.
func (r *Reader) MACCandidates(ctx context.Context, a state.Attachment) ([]*corev1.Pod, error) {
	guestRuns := a.IsVM() && a.State == state.Live
	switch {
	case !guestRuns && !r.HasDerivedMAC(a), a.OVNAnswersGuest() && r.mayHaveMigratedToOtherNamespace(ctx, a):
		return r.macCandidatesIn(ctx, corev1.NamespaceAll)
	case a.IsVM():
		return r.macCandidatesIn(ctx, a.Namespace)
	}
	pod, err := r.api.GetPod(ctx, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return []*corev1.Pod{pod}, err
}

// macCandidatesIn returns the pods of a namespace. The namespace "" stands for all.
func (r *Reader) macCandidatesIn(ctx context.Context, namespace string) ([]*corev1.Pod, error) {
	if since, ok := r.tooManyPods.Load(namespace); ok && time.Since(since.(time.Time)) < tooManyPodsTTL {
		return nil, ErrTooManyCandidates
	}
	pods, ok, err := r.api.ListPodsUpTo(ctx, namespace, maxCandidates)
	if err == nil && !ok {
		r.tooManyPods.Store(namespace, time.Now())
		return nil, ErrTooManyCandidates
	}
	return pods, err
}
