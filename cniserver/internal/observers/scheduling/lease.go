// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/offering"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// leaseWriter is the only writer of the node's Lease. Its pauses and failures don't delay the Node.
type leaseWriter struct {
	cfg     Config
	api     offering.Leases
	pace    *pace
	name    string
	changed signal
	// These are nil for a Lease that doesn't exist, or should not.
	present, wanted atomic.Pointer[coordinationv1.Lease]
}

func newLeaseWriter(cfg Config, api offering.Leases, pace *pace) *leaseWriter {
	return &leaseWriter{cfg: cfg, api: api, pace: pace, name: noderesource.LeasePrefix + cfg.Node, changed: make(signal, 1)}
}

// load reads what the previous daemon has left. With the role of v0.7.0 that is nothing, and the node still offers its resources.
func (w *leaseWriter) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := w.api.ListLeases(ctx, named(w.name))
	if apierrors.IsForbidden(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read Lease %s: %w", w.name, err)
	}
	if len(list.Items) > 0 {
		w.present.Store(&list.Items[0])
	}
	return nil
}

func (w *leaseWriter) want(lease *coordinationv1.Lease) {
	w.wanted.Store(lease)
	w.changed.send()
}

func (w *leaseWriter) run(ctx context.Context) error {
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.changed:
		}
		wanted := w.wanted.Load()
		if isUpToDate(w.present.Load(), wanted) {
			continue
		}
		switch err := w.write(ctx, wanted); {
		case err == nil:
			failures = 0
		case ctx.Err() == nil:
			failures++
			w.cfg.Log.Warn("can't publish the node's tests, so it can't find out whether it is cut off from a VLAN; will retry", "lease", w.name, "err", err)
			w.changed.send()
		}
		if err := backoff.Sleep(ctx, max(w.pace.pause(ctx), backoff.Delay(writePause, time.Minute, failures))); err != nil {
			return err
		}
	}
}

func (w *leaseWriter) write(ctx context.Context, lease *coordinationv1.Lease) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := w.api.PutLease(ctx, w.name, lease); err != nil {
		return err
	}
	w.present.Store(lease)
	return nil
}

// isUpToDate ignores the labels and annotations of others.
func isUpToDate(present, wanted *coordinationv1.Lease) bool {
	if present == nil || wanted == nil {
		return present == wanted
	}
	return present.Annotations[noderesource.Annotation] == wanted.Annotations[noderesource.Annotation] &&
		len(changes(present.Labels, wanted.Labels, noderesource.IsOurLabel)) == 0 &&
		reflect.DeepEqual(present.OwnerReferences, wanted.OwnerReferences)
}

// nodesAsLeases serves a program that embeds the daemon with the API of v0.7.0, which has no Leases. Its tests stay on the Nodes.
type nodesAsLeases struct{ offering.API }

func asLease(node *corev1.Node) *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: noderesource.LeasePrefix + node.Name, Annotations: node.Annotations}}
}

func (n nodesAsLeases) FollowLeases(ctx context.Context, selector string, changed func(string, *coordinationv1.Lease)) error {
	return n.FollowNodes(ctx, metav1.ListOptions{LabelSelector: selector}, func(node *corev1.Node) {
		lease := asLease(node)
		changed(lease.Name, lease)
	})
}

func (n nodesAsLeases) ListLeases(ctx context.Context, options metav1.ListOptions) (*coordinationv1.LeaseList, error) {
	options.FieldSelector = strings.Replace(options.FieldSelector, noderesource.LeasePrefix, "", 1)
	nodes, err := n.ListNodes(ctx, options)
	if err != nil {
		return nil, err
	}
	list := &coordinationv1.LeaseList{ListMeta: nodes.ListMeta}
	for i := range nodes.Items {
		list.Items = append(list.Items, *asLease(&nodes.Items[i]))
	}
	return list, nil
}

// PutLease does nothing, because the publisher writes the tests with the rest of the Node.
func (nodesAsLeases) PutLease(context.Context, string, *coordinationv1.Lease) error { return nil }
