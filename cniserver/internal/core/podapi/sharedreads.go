// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
)

// podReads is the part of API that reads pods.
type podReads interface {
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error)
}

// readsFor returns how the attachment with an interface reads pods.
func (r *Reader) readsFor(ifname string) podReads {
	if trunk.IsVLAN(ifname) {
		return &r.shared
	}
	return r.api
}

// sharedPodReads lets callers that read the same pods at about the same time, such as the VLANs of a trunk, share their requests.
type sharedPodReads struct {
	api   podReads
	pods  sharedReads[*corev1.Pod]
	lists sharedReads[[]*corev1.Pod]
}

func (s *sharedPodReads) GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	return s.pods.do(ctx, namespace+"/"+name, func() (*corev1.Pod, error) { return s.api.GetPod(ctx, namespace, name) })
}

func (s *sharedPodReads) ListPods(ctx context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error) {
	return s.lists.do(ctx, fmt.Sprint(namespace, having), func() ([]*corev1.Pod, error) { return s.api.ListPods(ctx, namespace, having) })
}

// sharedReads makes one read of a key at a time. The callers that arrive during a read share the next one, so each of them sees its own
// earlier writes. The zero value is ready for use.
type sharedReads[T any] struct {
	turns keylock.Locks
	// next maps a key to the *readResult[T] of the read that has yet to begin.
	next sync.Map
}

// readResult is guarded by its key's turn.
type readResult[T any] struct {
	value  T
	isRead bool
}

// do shares no error, because that may be the end of another caller's context.
func (s *sharedReads[T]) do(ctx context.Context, key string, read func() (T, error)) (value T, err error) {
	stored, _ := s.next.LoadOrStore(key, new(readResult[T]))
	result := stored.(*readResult[T])
	unlock, err := s.turns.Lock(ctx, key, nil)
	s.next.CompareAndDelete(key, result)
	if err != nil {
		return value, err
	}
	defer unlock()
	if !result.isRead {
		result.value, err = read()
		result.isRead = err == nil
	}
	return result.value, err
}
