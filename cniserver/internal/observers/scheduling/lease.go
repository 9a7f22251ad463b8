// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// leaseWriter is the only writer of the node's Lease. Its pauses and failures don't delay the Node.
type leaseWriter struct {
	cfg     Config
	pace    *pace
	name    string
	changed signal
	// These are nil for a Lease that doesn't exist, or should not.
	present, wanted atomic.Pointer[coordinationv1.Lease]
}

func newLeaseWriter(cfg Config, pace *pace) *leaseWriter {
	return &leaseWriter{cfg: cfg, pace: pace, name: noderesource.LeasePrefix + cfg.Node, changed: make(signal, 1)}
}

// load reads what the previous daemon has left. Without the right to list Leases that is nothing, and the node still offers its resources.
func (w *leaseWriter) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := w.cfg.API.ListLeases(ctx, named(w.name))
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
	if err := w.cfg.API.PutLease(ctx, w.name, lease); err != nil {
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
