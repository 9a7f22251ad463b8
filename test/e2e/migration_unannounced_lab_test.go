//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// TestMigrationWithoutNodeDaemon migrates an idle guest whose NIC doesn't announce itself, such as an e1000, to a node whose
// daemon is down. The physical network must learn the new location before anybody asks for the guest.
func TestMigrationWithoutNodeDaemon(t *testing.T) {
	t.Parallel()
	a, b := startTwoNodesWithHourLeases(t)
	m := kubevirt.New("default", "idle", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	target := source.launchTarget(b)
	target.waitForPort("nic1", "on standby")
	b.must(b.StopNode(b.node, syscall.SIGKILL))
	// Permanent entries keep both ends from checking each other by ARP, which would announce the guest.
	gateway, addr := a.Lab.Phys.Gateway.String(), source.nics["nic1"].addr.Addr().String()
	a.runIn(g.Netns, "ip", "neighbor", "change", gateway, "dev", "eth0", "nud", "permanent")
	out, err := a.Lab.InPhys(t.Context(), "ip", "neighbor", "replace", addr, "lladdr", g.MAC.String(), "dev", a.Lab.Phys.Bridge).CombinedOutput()
	if err != nil {
		t.Fatalf("ip neighbor: %v: %s", err, out)
	}

	migration, err := g.PrepareMigration(t.Context(), b.Lab, target.netns, m.Interface("nic1"))
	b.must(err)
	announced, err := migration.Move()
	b.must(err)
	<-announced
	if at := b.nodeOfMAC(g.MAC); at != a.name() {
		t.Fatalf("the guest is not silent: the physical network has it behind %q", at)
	}
	target.changePod(kubevirt.MarkTargetReady)
	b.waitForMACLearned(g.MAC)
	b.waitForPing("", addr)

	b.must(b.StartNode(t.Context(), b.node))
	target.waitForPortColumn("options", `disable_garp_rarp="true"`)
	target.waitForGuestOnline(g)
}
