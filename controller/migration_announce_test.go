// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestOVNAnnouncesGuestForNodeDaemon checks that OVN announces a guest only from KubeVirt's report of its arrival until the
// node daemon has recorded that too.
func TestOVNAnnouncesGuestForNodeDaemon(t *testing.T) {
	migrate(t, []string{""}, func(v *moving) {
		target := v.launch(1, true)
		want := func(when, disabled string) {
			t.Helper()
			if got := v.portOf(target).Options["disable_garp_rarp"]; got != disabled {
				v.t.Errorf("%s, disable_garp_rarp is %q, want %q", when, got, disabled)
			}
		}
		v.editEntry(target, func(e *podnet.Entry) { e.Migration = &podnet.Migration{Standby: true} })
		want("on standby", "true")
		v.markTargetReady(target)
		want("after KubeVirt's report", "false")
		v.editEntry(target, func(e *podnet.Entry) { e.DHCP.State = podnet.StateOpen })
		want("with an unconfirmed address", "true")
		v.editEntry(target, func(e *podnet.Entry) {
			e.DHCP.State = podnet.StateBound
			e.Migration.Arrived = true
		})
		want("after the node's record", "true")
	})
}
