// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"testing"
)

// TestReturnedNodeReachesSuccessor restarts a VM elsewhere while its node is cut off, so that the node's physical bridge
// doesn't see the MAC address move. After the late DEL, the node's pods must reach the quiet guest.
func TestReturnedNodeReachesSuccessor(t *testing.T) {
	t.Parallel()
	w, _ := startTwoNodes(t)
	const staticMAC = "02:00:00:00:57:a7" // OVN-Kubernetes has such an entry on its gateway bridge
	w.runOnNode(0, "ovs-appctl", "fdb/add", "br-ex", "br-ex", "0", staticMAC)
	w.attachMember("default", "neighbor", 0, nil)
	const neighbor = "sandbox-default-neighbor"
	old := w.newVM("db", 0)
	addr := old.addr.Addr().String()
	w.runIn(neighbor, "ip", "neighbor", "replace", addr, "dev", "net1", "lladdr", old.mac.String())

	w.setUplink("down")
	w.must(w.Delete("pod", "default", old.pod.Name))
	w.bootGuestOnline(w.startVM(old.machine, 1))
	w.must(w.Lab.Nodes[1].StopController()) // Older versions would announce the guest.
	w.setUplink("up")
	old.call.Command = "DEL"
	w.callCNI(0, old.call)

	w.waitForPing(neighbor, addr)
	if table := w.runOnNode(0, "ovs-appctl", "fdb/show", "br-ex"); !strings.Contains(table, staticMAC) {
		t.Errorf("the bridge has lost its static entry:\n%s", table)
	}
}
