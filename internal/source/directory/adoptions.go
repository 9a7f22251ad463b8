// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// The record of an adopted address is a Lease in a file of its own, NAME.json. Removing the file releases the address.

// leaseWatch is one call of WatchAdoptions.
type leaseWatch struct {
	changed []string      // the names of the Leases that it has yet to report, in the order of their changes
	wake    chan struct{} // holds a token while there are any
}

// noteLease tells all watches that a Lease has changed. The caller holds d.mu.
func (d *Dir) noteLease(name string) {
	for w := range d.leaseWatches {
		w.changed = append(w.changed, name)
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// WatchAdoptions implements controller.AdoptionStore. It sees the later changes of other programs only while Run runs.
func (d *Dir) WatchAdoptions(ctx context.Context, changed func(name string, lease *coordinationv1.Lease), synced func()) error {
	if err := d.scan(); err != nil {
		return err
	}
	w := &leaseWatch{wake: make(chan struct{}, 1)}
	d.mu.Lock()
	d.leaseWatches[w] = true
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.leaseWatches, w)
	}()
	for _, key := range d.keys() {
		if key.Kind != kindLease {
			continue
		}
		if lease := d.adoption(key.Name); lease != nil {
			changed(key.Name, lease)
		}
	}
	synced()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.wake:
		}
		d.mu.Lock()
		names := w.changed
		w.changed = nil
		d.mu.Unlock()
		for _, name := range names {
			changed(name, d.adoption(name))
		}
	}
}

// adoption returns a Lease with the label of adopted addresses as it was last read, or nil if there is none.
func (d *Dir) adoption(name string) *coordinationv1.Lease {
	object := d.Object(kindLease, "", name)
	if object == nil || object.GetLabels()[adopted.Key] != "true" {
		return nil
	}
	lease := &coordinationv1.Lease{}
	if runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, lease) != nil {
		return nil // the mistyped field is among the file's problems
	}
	return lease
}

// CreateAdoption implements controller.AdoptionStore.
func (d *Dir) CreateAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	return d.withLock(ctx, func() error {
		name := lease.Name + ".json"
		_, err := os.Lstat(filepath.Join(d.path, name))
		if err == nil || d.Object(kindLease, "", lease.Name) != nil {
			return apierrors.NewAlreadyExists(coordinationv1.Resource("leases"), lease.Name)
		}
		return d.writeLease(name, lease)
	})
}

// UpdateAdoption implements controller.AdoptionStore.
func (d *Dir) UpdateAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	return d.withLock(ctx, func() error {
		name, err := d.fileOfLease(lease)
		if err != nil {
			return err
		}
		return d.writeLease(name, lease)
	})
}

// DeleteAdoption implements controller.AdoptionStore.
func (d *Dir) DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	return d.withLock(ctx, func() error {
		name, err := d.fileOfLease(lease)
		if err != nil {
			return err
		}
		defer d.refresh(name)
		return os.Remove(filepath.Join(d.path, name))
	})
}

// withLock calls change while the directory is locked and the copy in memory is up to date.
func (d *Dir) withLock(ctx context.Context, change func() error) error {
	unlock, err := d.lock(ctx)
	if err != nil {
		return err
	}
	err = d.scan()
	if err == nil {
		err = change()
	}
	return errors.Join(err, unlock())
}

// fileOfLease returns the name of the file that has this version of a Lease, and nothing else.
func (d *Dir) fileOfLease(lease *coordinationv1.Lease) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := Key{kindLease, "", lease.Name}
	name, stored := d.holder(key), d.entry(key).object
	switch {
	case stored == nil:
		return "", apierrors.NewNotFound(coordinationv1.Resource("leases"), lease.Name)
	case stored.GetResourceVersion() != lease.ResourceVersion:
		return "", apierrors.NewConflict(coordinationv1.Resource("leases"), lease.Name, errors.New("it has changed since it was read"))
	case len(d.files[name].entries) > 1 || len(d.files[name].problems) > 0:
		return "", fmt.Errorf("object file %s has mistakes or other objects beside Lease %s: move the Lease to a file of its own", name, lease.Name)
	}
	return name, nil
}

// writeLease writes a Lease with a new version. The version is the time, so that a Lease that was deleted and created
// again doesn't repeat one.
func (d *Dir) writeLease(name string, lease *coordinationv1.Lease) error {
	lease = lease.DeepCopy()
	previous, _ := strconv.ParseInt(lease.ResourceVersion, 10, 64) // 0 for a new Lease
	lease.ResourceVersion = strconv.FormatInt(max(time.Now().UnixNano(), previous+1), 10)
	path := filepath.Join(d.path, name)
	text, err := json.MarshalIndent(lease, "", "  ")
	if err == nil {
		err = replaceFile(path, text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("write object file %s: %w", path, err)
	}
	d.refresh(name)
	return nil
}
