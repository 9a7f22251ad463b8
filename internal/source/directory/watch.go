// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// Run implements controller.Source. It calls the functions one at a time.
func (d *Dir) Run(ctx context.Context, changed func(kind, namespace, name string), synced func()) error {
	d.beginSaving()
	return d.watch(ctx, changed, func() {
		d.dropStaleReports()
		synced()
	})
}

// watch reports all objects, and then those that change.
func (d *Dir) watch(ctx context.Context, changed func(kind, namespace, name string), synced func()) error {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watch object directory: %w", err)
	}
	defer w.Close()
	if err := w.Add(d.path); err != nil {
		return fmt.Errorf("watch object directory %s: %w", d.path, err)
	}
	d.takeUntold()
	if err := d.scan(); err != nil {
		return err
	}
	d.saveLastGood()
	for _, k := range d.keys() {
		changed(k.Kind, k.Namespace, k.Name)
	}
	synced()
	tick := time.NewTicker(rescanInterval)
	defer tick.Stop()
	use := dependency.From(ctx).Track(dependency.APIRead)
	defer use.Close()
	errHangs := fmt.Errorf("read object directory %s: no answer", d.path)
	for {
		use.Report(nil)
		use.Expect(time.Minute, errHangs)
		rescan := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case event := <-w.Events:
			if event.Name != d.path {
				d.refresh(filepath.Base(event.Name))
			}
		case err := <-w.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				return fmt.Errorf("watch object directory: %w", err)
			}
			rescan = true
		case <-tick.C:
			rescan = true
		}
		if rescan {
			if err := d.scan(); err != nil {
				return err
			}
		}
		d.saveLastGood()
		for k := range d.takeUntold() {
			changed(k.Kind, k.Namespace, k.Name)
		}
		if rescan { // by now, a file that can't be read is not one that is just being written
			d.logProblems()
		}
	}
}

// FollowPods calls changed for each existing pod of a node, and again for each that changes, one at
// a time, until ctx ends.
func (d *Dir) FollowPods(ctx context.Context, node string, changed func(*corev1.Pod)) error {
	return User{d}.FollowPods(ctx, "", node, func() {}, changed)
}

// rescanInterval is the time between scans of the whole directory. Changes that other hosts make on
// a network file system cause no event.
const rescanInterval = 2 * time.Second

func (d *Dir) keys() []Key {
	d.mu.Lock()
	defer d.mu.Unlock()
	keys := sets.KeySet(d.index).Union(sets.KeySet(d.rendered))
	for node := range d.nodeAddresses {
		keys.Insert(Key{"Node", "", node})
	}
	return keys.UnsortedList()
}
