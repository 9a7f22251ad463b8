// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// watchDelay is how far the watches of a simAPI lag behind.
const watchDelay = 500 * time.Millisecond

var (
	errAPIDown = errors.New("the API is down")
	errNoRight = apierrors.NewForbidden(coordinationv1.Resource("leases"), "", errors.New("the role has no Leases"))
)

// simAPI is an API in memory. A stored object is never changed, only replaced.
type simAPI struct {
	mu    sync.Mutex
	nodes map[string]*corev1.Node
	// nads has nil for a deleted NAD.
	nads   map[string]*unstructured.Unstructured
	pods   []corev1.Pod
	leases map[string]*coordinationv1.Lease
	isDown bool
	// leaseError is the answer to all requests for Leases, unless it is nil.
	leaseError error
	// furtherNodes only add to the count of the Nodes.
	furtherNodes int
	usage        apiUsage
}

// apiUsage counts requests. written has the result of each write of a Node, and listedNodes includes their Leases.
type apiUsage struct {
	lists, listedNodes, leaseWrites int
	written                         []*corev1.Node
}

func (a *simAPI) locked(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

func (a *simAPI) takeUsage() (usage apiUsage) {
	a.locked(func() { usage, a.usage = a.usage, apiUsage{} })
	return usage
}

func (a *simAPI) size(context.Context) (nodes int) {
	a.locked(func() { nodes = len(a.nodes) + a.furtherNodes })
	return nodes
}

func (a *simAPI) watch(ctx context.Context, look func()) error {
	for backoff.Sleep(ctx, watchDelay) == nil {
		a.locked(look)
	}
	return ctx.Err()
}

func (a *simAPI) FollowNADs(ctx context.Context, changed func(string, string, *unstructured.Unstructured), synced func()) error {
	if err := backoff.Sleep(ctx, 3*time.Second); err != nil { // A daemon must not take unread NADs for deleted ones.
		return err
	}
	seen := map[string]*unstructured.Unstructured{}
	synced = sync.OnceFunc(synced)
	return a.watch(ctx, func() {
		for name, nad := range a.nads {
			if seen[name] != nad {
				seen[name] = nad
				changed("ns", name, nad)
			}
		}
		synced()
	})
}

func isSelected(object metav1.Object, by metav1.ListOptions) bool {
	byLabel, err := labels.Parse(by.LabelSelector)
	if err != nil {
		panic(err)
	}
	return byLabel.Matches(labels.Set(object.GetLabels())) && fields.ParseSelectorOrDie(by.FieldSelector).Matches(fields.Set{"metadata.name": object.GetName()})
}

func (a *simAPI) FollowNode(ctx context.Context, name string, changed func(*corev1.Node)) error {
	var seen *corev1.Node
	return a.watch(ctx, func() {
		if node := a.nodes[name]; node != nil && node != seen {
			seen = node
			changed(node)
		}
	})
}

func (a *simAPI) ListNodes(_ context.Context, options metav1.ListOptions) (*corev1.NodeList, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isDown {
		return nil, errAPIDown
	}
	a.usage.lists++
	list := &corev1.NodeList{}
	for _, name := range slices.Sorted(maps.Keys(a.nodes)) {
		if name <= options.Continue || !isSelected(a.nodes[name], options) {
			continue
		}
		a.usage.listedNodes++
		list.Items = append(list.Items, *a.nodes[name])
		if len(list.Items) == int(options.Limit) {
			list.Continue = name
			break
		}
	}
	return list, nil
}

// PatchNodeStatus applies a strategic merge patch, which treats maps as a JSON merge patch does.
func (a *simAPI) PatchNodeStatus(_ context.Context, name string, patch []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isDown {
		return errAPIDown
	}
	old, err := json.Marshal(a.nodes[name])
	if err != nil {
		return err
	}
	node := &corev1.Node{}
	patched, err := strategicpatch.StrategicMergePatch(old, patch, node)
	if err != nil {
		return fmt.Errorf("apply %s: %w", patch, err)
	}
	a.nodes[name] = node
	a.usage.written = append(a.usage.written, node)
	return json.Unmarshal(patched, node)
}

func (a *simAPI) ListPodsOn(_ context.Context, node string) (*corev1.PodList, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.usage.lists++
	return &corev1.PodList{Items: slices.DeleteFunc(slices.Clone(a.pods), func(p corev1.Pod) bool { return p.Spec.NodeName != node })}, nil
}

func (a *simAPI) FollowLeases(ctx context.Context, selector string, changed func(string, *coordinationv1.Lease)) error {
	seen := map[string]*coordinationv1.Lease{}
	return a.watch(ctx, func() {
		for name := range seen {
			if a.leases[name] == nil {
				delete(seen, name)
				changed(name, nil)
			}
		}
		for name, lease := range a.leases {
			if seen[name] != lease && isSelected(lease, metav1.ListOptions{LabelSelector: selector}) {
				changed(name, lease)
			}
			seen[name] = lease
		}
	})
}

func (a *simAPI) refusalOfLeases() error {
	if a.isDown {
		return errAPIDown
	}
	return a.leaseError
}

func (a *simAPI) ListLeases(_ context.Context, options metav1.ListOptions) (*coordinationv1.LeaseList, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusalOfLeases(); err != nil {
		return nil, err
	}
	a.usage.lists++
	list := &coordinationv1.LeaseList{}
	for _, name := range slices.Sorted(maps.Keys(a.leases)) {
		if name <= options.Continue || !isSelected(a.leases[name], options) {
			continue
		}
		a.usage.listedNodes++
		list.Items = append(list.Items, *a.leases[name])
		if len(list.Items) == int(options.Limit) {
			list.Continue = name
			break
		}
	}
	return list, nil
}

func (a *simAPI) PutLease(_ context.Context, name string, lease *coordinationv1.Lease) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.refusalOfLeases(); err != nil {
		return err
	}
	a.usage.leaseWrites++
	delete(a.leases, name)
	if lease != nil {
		a.leases[name] = lease
	}
	return nil
}
