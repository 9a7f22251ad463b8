// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestTargetCanResumeConnections checks that only a migration's target has the ACLs with which connections go on, and that
// it has them from before the guest's arrival until its pod ends.
func TestTargetCanResumeConnections(t *testing.T) {
	for _, zones := range [][]string{{""}, {"z0", "z1"}} {
		migrate(t, zones, func(v *moving) {
			v.wantResuming("before the migration")
			target := v.launch(1, true)
			v.wantResuming("during the copy", target, target) // by the policy's rule, and by the default deny
			v.hear(target)
			v.m.remove(object.KindPod, "ns/pod1")
			v.wantResuming("without the source", target, target)
			v.m.remove(object.KindPod, "ns/"+target)
			v.launch(1, false)
			v.wantResuming("after the machine's restart")
		})
	}
}

// TestPickingUpEnds checks that a target stops picking up connections a fixed time after the guest's arrival, however long
// the copy has taken, and that a restart of the controller neither prolongs that time nor begins it again.
func TestPickingUpEnds(t *testing.T) {
	for _, zones := range [][]string{{""}, {"z0", "z1"}} {
		migrate(t, zones, func(v *moving) {
			restart := func() {
				for _, z := range v.zones {
					z.stop()
					v.start(z)
				}
			}
			target := v.launch(1, true)
			time.Sleep(2 * policy.PickUpTime)
			v.wantPickingUp("during a long copy", true)
			v.hear(target)
			v.m.remove(object.KindPod, "ns/pod1")
			time.Sleep(policy.PickUpTime - 3*time.Minute)
			restart()
			v.wantPickingUp("shortly before the end", true)
			time.Sleep(2 * time.Minute)
			v.wantPickingUp("after the end", false)
			restart()
			v.wantPickingUp("after a restart", false)
			v.wantResuming("for the connections that were picked up", target, target)
		})
	}
}

// wantPickingUp checks whether any ACL accepts a reply that has no conntrack entry.
func (v *moving) wantPickingUp(when string, want bool) {
	v.t.Helper()
	v.settle()
	got := slices.ContainsFunc(v.zones, func(z *zoneLoop) bool {
		return slices.ContainsFunc(z.db.All().ACLs, func(a nbdb.ACL) bool { return a.Label != 0 && strings.Contains(a.Match, "ct.new") })
	})
	if got != want {
		v.t.Errorf("%d zones, %s: connections are picked up: %v, want %v", len(v.zones), when, got, want)
	}
}

// wantResuming checks the pods of each port group whose ACLs let connections go on after a migration.
func (v *moving) wantResuming(when string, want ...string) {
	v.t.Helper()
	v.settle()
	var got []string
	for _, z := range v.zones {
		rows := z.db.All()
		for _, group := range rows.PortGroups {
			if slices.ContainsFunc(rows.ACLs, func(a nbdb.ACL) bool { return a.On == group.Name && a.Label != 0 }) {
				got = append(got, strings.TrimPrefix(strings.Join(slices.Sorted(group.Ports.All()), " "), "ns.net_ns_"))
			}
		}
	}
	if d := cmp.Diff(want, got); d != "" {
		v.t.Errorf("%d zones, %s (-want +got):\n%s", len(v.zones), when, d)
	}
}
