// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"cmp"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestVMCopyOnSameVLAN starts the copy of a running VM, with the same MAC address, on a second network of its VLAN.
func TestVMCopyOnSameVLAN(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--no-ping"}}})
	physical := cmp.Or(w.lan.Config["physicalNetworkName"], w.lan.Config["name"])
	second := w.putFurtherNAD("default", "second", map[string]any{"name": "second", "physicalNetworkName": physical})
	original := w.newVM("original", 0)
	w.bootGuestOnline(original)
	w.waitForReachable(original.addr.Addr().String())
	pings := w.startSmallPings(physicalNetwork, original.addr.Addr())

	machine := kubevirt.New("default", "copy", "default/second")
	machine.NICs[0].MAC = original.mac.String()
	add := w.prepareAdd(machine.Start(w.Lab.Nodes[1].Name), second)
	_, err := w.CNI(t.Context(), 1, add)
	if err == nil || !strings.Contains(err.Error(), podevent.MACAddressInUse) || !strings.Contains(err.Error(), original.pod.Name) {
		t.Errorf("the ADD of the copy returned %v, want %s with the original's pod", err, podevent.MACAddressInUse)
	}
	if lost := w.waitForPingReplies("to the original", pings, 40); lost > 0 {
		t.Errorf("the original has lost %d pings", lost)
	}
}
