// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package problems

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestMonitorRecordsPresentProblems(t *testing.T) {
	a, pod, r := checktest.GuestAttached(t)
	pod.Annotations[podnet.Annotation] = checktest.OlderAnnotation
	down := []entryproblem.Problem{{Reason: podevent.InterfaceBroken, Message: "down"}}
	for _, test := range []struct {
		name   string
		rounds [][]entryproblem.Problem
		want   []entryproblem.Problem
	}{
		{"faults that don't last", [][]entryproblem.Problem{down, nil, down}, nil},
		{"lasting fault", [][]entryproblem.Problem{down, down}, down},
		{"fault outlasts a restart", [][]entryproblem.Problem{down}, down},
		{"repair during a restart", [][]entryproblem.Problem{nil}, nil},
	} {
		observers := &hooks.Entry{Measured: notMeasured}
		m := NewMonitor(Config{
			Attachments: r.Ports.Records, Pods: r.Pods, Syncer: r, LeaseProblems: noLeaseProblems, Declines: new(conflicts.History), Hooks: observers,
			CheckGuestAttached: func(state.Attachment) error { return nil }, FilterFailure: func(string) error { return nil },
		})
		for _, found := range test.rounds {
			inspect := func(context.Context, state.Attachment, []entryproblem.Problem) []entryproblem.Problem { return found }
			observers.Inspect = append(observers.Inspect[:0], inspect)
			m.OnPodUpdate(pod)
			if _, err := m.check(t.Context(), a); err != nil {
				t.Fatal(err)
			}
		}
		if got := entryproblem.Node.Read(pod.Annotations[podnet.Annotation])[a.NADKey].Problems; !slices.Equal(got, test.want) {
			t.Errorf("%s: the entry has %v, want %v", test.name, got, test.want)
		}
	}
	if got := pod.Annotations[podnet.Annotation]; got != checktest.OlderAnnotation {
		t.Errorf("annotation after the repair = %s, want %s", got, checktest.OlderAnnotation)
	}
}

func TestFullNodeIsInspectedLessOften(t *testing.T) {
	for attachments, want := range map[int]time.Duration{1: 5 * time.Second, 20: 5 * time.Second, 240: time.Minute} {
		if got := healthyInterval(attachments); got != want {
			t.Errorf("with %d attachments, the interval is %v, want %v", attachments, got, want)
		}
	}
}

func notMeasured(state.Attachment) (sitereport.Report, entryproblem.Problem, bool) {
	return sitereport.Report{}, entryproblem.Problem{}, false
}

func noLeaseProblems(state.Attachment, []entryproblem.Problem) []entryproblem.Problem { return nil }
