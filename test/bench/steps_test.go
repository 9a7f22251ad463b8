// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestStepsOf(t *testing.T) {
	const log = `time=2026-01-01T00:00:00.000Z level=INFO msg="serving CNI calls" socket=/run/x
time=2026-01-01T00:00:00.000Z level=INFO msg="CNI call" command=ADD sandbox=a ifname=net1 pod=default/a took=4ms steps="announce MAC 2ms, plug 1.5ms" err=<nil>
time=2026-01-01T00:00:00.000Z level=INFO msg="CNI call" command=ADD sandbox=other ifname=net1 pod=default/other took=6ms steps="announce MAC 5ms" err=<nil>
time=2026-01-01T00:00:00.000Z level=INFO msg="CNI call" command=ADD sandbox=b ifname=net1 pod=default/b took=4ms steps="announce MAC 3ms, plug 500µs" err=<nil>
time=2026-01-01T00:00:00.000Z level=INFO msg="CNI call" command=DEL sandbox=a ifname=net1 pod=default/a took=4ms steps="undo plug 2ms" err=<nil>
`
	adds := calls{"a": 10 * time.Millisecond, "b": 20 * time.Millisecond}
	steps, rest, err := stepsOf(adds, log)
	if err != nil {
		t.Fatal(err)
	}
	const ms = time.Millisecond
	want := []step{{"announce MAC", times.Times{2 * ms, 3 * ms}}, {"plug", times.Times{1500 * time.Microsecond, 500 * time.Microsecond}}}
	if diff := cmp.Diff(want, steps, cmp.AllowUnexported(step{})); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	slices.Sort(rest)
	if diff := cmp.Diff(times.Times{6500 * time.Microsecond, 16500 * time.Microsecond}, rest); diff != "" {
		t.Errorf("rest (-want +got):\n%s", diff)
	}
	adds["c"] = ms
	if _, _, err := stepsOf(adds, log); err == nil {
		t.Error("no error about an ADD that the log does not tell of")
	}
}

// TestStepsOfAnAddThatIsLoggedLate checks that steps waits for a node daemon that logs an ADD after the plugin has ended.
func TestStepsOfAnAddThatIsLoggedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &lab.Node{Dir: t.TempDir()}
		c := &containers{installation: &installation{Site: &site.Site{Lab: &lab.Lab{Nodes: []*lab.Node{node}}}}}
		write := func(log string) {
			if err := os.WriteFile(filepath.Join(node.Dir, "node.log"), []byte(log), 0o600); err != nil {
				t.Error(err)
			}
		}
		write("")
		late := time.AfterFunc(time.Minute, func() {
			write(`level=INFO msg="CNI call" command=ADD sandbox=a took=4ms steps="plug 3ms" err=<nil>` + "\n")
		})
		defer late.Stop()
		steps, _, err := c.steps(t.Context(), calls{"a": 10 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		want := []step{{"plug", times.Times{3 * time.Millisecond}}}
		if diff := cmp.Diff(want, steps, cmp.AllowUnexported(step{})); diff != "" {
			t.Errorf("steps (-want +got):\n%s", diff)
		}
	})
}

func TestStepsThatTookNoTimeAreLeftOut(t *testing.T) {
	const log = `level=INFO msg="CNI call" command=ADD sandbox=a took=4ms steps="never 0s, rarely 2µs, plug 3ms" err=<nil>
level=INFO msg="CNI call" command=ADD sandbox=b took=9ms steps="never 40µs, rarely 5ms, plug 3ms" err=<nil>
`
	node := &lab.Node{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(node.Dir, "node.log"), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &containers{installation: &installation{Site: &site.Site{Lab: &lab.Lab{Nodes: []*lab.Node{node}}}}}
	steps, _, err := c.steps(t.Context(), calls{"a": 10 * time.Millisecond, "b": 10 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range steps {
		names = append(names, s.name)
	}
	if want := []string{"rarely", "plug"}; !slices.Equal(names, want) {
		t.Errorf("steps %q, want %q", names, want)
	}
}
