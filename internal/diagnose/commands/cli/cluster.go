// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
)

// cluster gives people access to the objects, by the Kubernetes API with kubectl's rights, or in a directory.
type cluster interface {
	GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error
	FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error
	NAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)
	NADConfig(ctx context.Context, namespace, name string) (string, error)
	NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference
	EachWarning(ctx context.Context, namespace, name string, see func(*corev1.Event)) error
	EachNAD(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error
	NamespaceLabels(ctx context.Context, name string) (map[string]string, error)
	EachClusterNetwork(ctx context.Context, see func(*unstructured.Unstructured)) error
}

// openDirectory opens a directory of objects.
func openDirectory(path string) (cluster, error) {
	dir, err := directory.Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("flag --objects: %w", err)
	}
	return directory.User{Dir: dir}, nil
}
