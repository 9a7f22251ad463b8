// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// New starts a site for a test, and stops it when the test ends. If the site can't be started, the test fails at once.
// If the test has failed, the daemons' logs are kept, and its output says where.
func New(t testing.TB, o Options) *Site {
	t.Helper()
	testenv.TakeSlot(t)
	if o.Kube == nil && o.Pool != nil {
		o.Kube = borrowControlPlane(t, o)
		o.installed = true
	}
	if o.Chart != nil {
		began := time.Now()
		t.Cleanup(func() { assertNothingDenied(t, o.Kube, began) }) // The daemons have ended by then.
	}
	s, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The daemons end before their logs are kept, since a crash or a data race only fails the test then.
		if err := s.stopDaemons(); err != nil {
			t.Error(err)
		}
		testenv.KeepLogs(t, s.Lab.Dir)
		if err := s.Lab.Stop(); err != nil {
			t.Error(err)
		}
		testenv.ReportProcessorTime(t, s.Lab.ProcessorTime())
	})
	s.Lab.ReportStack(t, s.options.describeForm())
	return s
}

// borrowControlPlane returns a control plane of o.Pool with the manifests that o asks for.
func borrowControlPlane(t testing.TB, o Options) *kube.ControlPlane {
	t.Helper()
	setup := o.RBAC
	if o.Overlays != "" {
		setup = fmt.Sprintln(o.Overlays, o.Form, o.Components)
	}
	if o.Chart != nil {
		setup = string(o.Chart.manifest)
	}
	return o.Pool.Borrow(t, setup, func(plane *kube.ControlPlane) error { return newCluster(plane, o).install(t.Context(), o) })
}

// assertNothingDenied reads the audit log, because a daemon may go on without a right, and only log that.
func assertNothingDenied(t testing.TB, plane *kube.ControlPlane, since time.Time) {
	t.Helper()
	requests, err := plane.Requests(since)
	if err != nil || len(requests) == 0 {
		t.Errorf("the audit log has no request of the daemons; the error is %v", err)
	}
	for _, r := range requests {
		if r.Denial != "" {
			t.Errorf("the API server has denied %s %s to %s: %s", r.Verb, r.URI, r.User, r.Denial)
		}
	}
}

// describeForm names the site's form for the runner's summary.
func (o Options) describeForm() string {
	switch {
	case o.Kube == nil:
		return "directory"
	case o.Lab.ZonePerNode:
		return "interconnect"
	}
	return "other Kubernetes forms"
}
