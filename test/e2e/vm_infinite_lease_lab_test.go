//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestInfiniteLeaseNeverExpires checks that status and trace don't take a lease without end for one whose end is unknown.
func TestInfiniteLeaseNeverExpires(t *testing.T) {
	t.Parallel()
	reservation := "--dhcp-host=" + macOfVM("vm1").String() + ",infinite"
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{reservation}}})
	waitForNoEnd := func(v *vm) {
		t.Helper()
		w.waitForReport(v.node, []string{"status", w.sourceFlag}, " never ")
		w.waitForReport(v.node, []string{"status", w.sourceFlag, "-o", "json"}, `"expiry":"never"`)
		w.waitForReport(v.node, w.traceArgs(v.pod, 0), "never expires")
		w.waitForReport(v.node, append(w.traceArgs(v.pod, 0), "-o", "json"), "never expires")
	}
	v := w.newVM("vm1", 0)
	waitForNoEnd(v)
	g := w.bootGuestOnline(v)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	waitForNoEnd(v)
	v = migrate(g, v, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.waitForGuestReachable(g, v.addr)
	waitForNoEnd(v)
}
