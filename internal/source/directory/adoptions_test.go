// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// TestAdoptions writes a record through one Dir, and watches it through another, as the controllers of two zones do.
func TestAdoptions(t *testing.T) {
	path := t.TempDir()
	writer, watcher := open(t, path), open(t, path)
	record := adopted.Record{Holder: adopted.Holder{Network: "lan", Namespace: "ns", MAC: "00:50:56:00:00:01"}, Addr: netip.MustParseAddr("192.0.2.10"), VM: "db"}
	must(t, writer.CreateAdoption(t.Context(), record.Lease()))
	if err := watcher.CreateAdoption(t.Context(), record.Lease()); !apierrors.IsAlreadyExists(err) {
		t.Errorf("a second creation: %v", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	leases := make(chan *coordinationv1.Lease, 8)
	run := func(watch func() error) {
		running.Go(func() {
			if err := watch(); !errors.Is(err, context.Canceled) {
				t.Error(err)
				close(leases)
			}
		})
	}
	run(func() error { return watcher.Run(ctx, func(_, _, _ string) {}, func() {}) })
	run(func() error {
		return watcher.WatchAdoptions(ctx, func(_ string, lease *coordinationv1.Lease) { leases <- lease }, func() {})
	})
	first, err := adopted.FromLease(<-leases)
	must(t, err)
	first.VM = "renamed"
	must(t, writer.UpdateAdoption(ctx, first.Lease()))
	second, err := adopted.FromLease(<-leases)
	must(t, err)
	if second.VM != "renamed" {
		t.Errorf("after the update, the record is %+v", second)
	}
	for _, err := range []error{writer.UpdateAdoption(ctx, first.Lease()), writer.DeleteAdoption(ctx, first.Lease())} {
		if !apierrors.IsConflict(err) {
			t.Errorf("a write of the previous version: %v", err)
		}
	}
	if problems := watcher.FileProblems(); len(problems) > 0 {
		t.Errorf("the file has problems: %q", problems)
	}
	must(t, writer.DeleteAdoption(ctx, second.Lease()))
	if lease := <-leases; lease != nil {
		t.Errorf("after the deletion, the watch shows %+v", lease)
	}
	if err := writer.UpdateAdoption(ctx, second.Lease()); !apierrors.IsNotFound(err) {
		t.Errorf("an update of a deleted record: %v", err)
	}
}
