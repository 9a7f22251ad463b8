// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab && kernel

package e2e

import (
	"regexp"
	"strings"
)

// flowHits matches the line of "ovs-dpctl show" once the kernel has forwarded a packet by a flow of its own.
var flowHits = regexp.MustCompile(`lookups: hit:[1-9]`)

// assertKernelForwards checks that the module openvswitch has forwarded packets on the first node, and that a pod's
// interface has its offloads.
func (w *world) assertKernelForwards(netns string) {
	w.t.Helper()
	if shown := w.runOnNode(0, "ovs-dpctl", "show", "system@ovs-system"); !flowHits.MatchString(shown) {
		w.t.Errorf("the kernel's datapath has forwarded nothing:\n%s", shown)
	}
	features := w.runIn(netns, "ethtool", "-k", "net1")
	for _, want := range []string{"tx-checksumming: on", "tcp-segmentation-offload: on"} {
		if !strings.Contains(features, want) {
			w.t.Errorf("the pod's interface lacks %q:\n%s", want, features)
		}
	}
}
