//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestPodDefaultNetwork has pods whose only network is ours, by their annotation or by Multus' configuration. They must
// reach a host beyond their subnet.
func TestPodDefaultNetwork(t *testing.T) {
	t.Parallel()
	const beyond = "198.18.0.1"
	w := newWorld(t, site.Options{})
	w.changePhysAddr("add", netip.MustParsePrefix(beyond+"/32"))
	for name, annotations := range map[string]map[string]string{
		"annotated":  {"v1.multus-cni.io/default-network": "default/lan"},
		"configured": nil,
	} {
		pod := w.Pod("default", name, 0, "uid-"+name)
		pod.Annotations = annotations
		w.must(w.PutPod(pod))
		netns := w.addNetns(name)
		call := w.AttachAs("ADD", pod, w.lan, netns, "eth0")
		routes := w.callCNI(0, call).Routes
		if len(routes) != 1 || routes[0].Dst.String() != "0.0.0.0/0" {
			t.Errorf("%s: the result has the routes %v, want a default route", name, routes)
		}
		w.assertPing(netns, beyond)
	}
}
