// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package checktest runs single checks of the node daemon in tests.
package checktest

import (
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// Run runs a reconciler with some checks until the test ends.
func Run(t *testing.T, records *state.Store, checks ...reconcile.Check) *reconcile.Reconciler {
	r := reconcile.New(records, slog.New(slog.DiscardHandler))
	r.Register(checks...)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = r.Run(t.Context()) })
	return r
}

// Named returns one of several checks.
func Named(t *testing.T, checks []reconcile.Check, name reconcile.Name) reconcile.Check {
	t.Helper()
	i := slices.IndexFunc(checks, func(c reconcile.Check) bool { return c.Name == name })
	if i < 0 {
		t.Fatalf("there is no check %q", name)
	}
	return checks[i]
}
