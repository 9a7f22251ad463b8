// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestGuestPortGoesWhenPodCompletes checks that the port of a virtual machine doesn't wait for a RELEASE, as that of a
// plain pod does. After a migration to another cluster, it would answer ARP for a guest that has left.
func TestGuestPortGoesWhenPodCompletes(t *testing.T) {
	running := fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound)
	startBench(t, func(b *bench) {
		b.db.setUp(t, port1, true)
		b.wantNetworkAnd("while the pod runs", port1)
		b.m.set(t, strings.Replace(running, "Running", "Succeeded", 1))
		b.wantNetworkAnd("when the pod has completed")
	}, fixture.NAD, running)
}
