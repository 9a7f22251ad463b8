// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
)

// checkOf returns one row of a server's table of checks. The server needs only the components that this row uses.
func checkOf(t *testing.T, s *Server, name reconcile.Name) reconcile.Check {
	t.Helper()
	s.ipv6 = &ipv6.Tracker{}
	checks := s.checks()
	i := slices.IndexFunc(checks, func(c reconcile.Check) bool { return c.Name == name })
	if i < 0 {
		t.Fatalf("there is no check %q", name)
	}
	return checks[i]
}

// runChecks runs a reconciler with some checks on a server's attachments until the test ends.
func runChecks(t *testing.T, s *Server, checks ...reconcile.Check) *reconcile.Reconciler {
	r := reconcile.New(s.attachments, slog.New(slog.DiscardHandler))
	r.Register(checks...)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = r.Run(t.Context()) })
	return r
}

// TestChecksAreComplete checks that each check has the required fields, and a name of its own.
func TestChecksAreComplete(t *testing.T) {
	seen := map[reconcile.Name]bool{}
	for _, c := range (&Server{attacher: &attacher{ipv6: &ipv6.Tracker{}}}).checks() {
		if c.Name == "" || seen[c.Name] || c.Run == nil || c.Failure == "" {
			t.Errorf("check %q is incomplete, or its name is taken", c.Name)
		}
		seen[c.Name] = true
	}
}
