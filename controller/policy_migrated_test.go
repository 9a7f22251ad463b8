// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestTargetCanResumeConnections checks that only a migration's target has the ACLs that pick up connections, and that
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

// wantResuming checks the pods of each port group whose ACLs pick up connections.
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
