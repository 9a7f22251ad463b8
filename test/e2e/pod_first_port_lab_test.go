//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestFirstPodAfterRestart restarts ovn-controller on a node whose last pod has been deleted meanwhile. The next
// pod must get a lease, and the physical network must find it behind its own node.
func TestFirstPodAfterRestart(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	other := w.attachMember("default", "other", 0, nil)
	last, netns := w.newPod("last", 1)
	w.callCNI(1, w.Attach("ADD", last, w.lan, netns))
	start, err := w.Lab.Kill("node2/ovn-controller")
	w.must(err)
	w.must(w.Delete("pod", "default", "last")) // its DEL is still to come, so its interface stays
	w.eventually(func() string {
		return w.nbctl("--bare", "--columns=name", "find", "Logical_Switch_Port", "name=default.lan_default_last")
	})
	w.nbctl("--wait=sb", "sync")
	w.must(start())
	w.nbctl("--wait=hv", "sync")

	first := w.attachMember("default", "first", 1, nil)
	if w.vsctl(1, "--if-exists", "get", "Interface", "patch-br-int-to-lan_ovn_localnet_port", "external_ids:ovn-dhcp-ipam/first-port") == "" {
		t.Log("the machine was slow: ovn-controller had removed the patch port, ten seconds after its start, before the pod came")
	}
	for range 2 { // a switch learns from the first, and forgets by a copy that comes another way
		w.exchangeMarker(first.station, other.station, func([]byte) {})
	}
	if node := w.nodeOfMAC(first.mac); node != "node2" {
		t.Errorf("the physical network finds the pod behind %q", node)
	}
	w.assertPing("sandbox-default-first", w.Lab.Phys.Gateway.String())
}
