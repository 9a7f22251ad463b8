//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// guestTraffic is an open connection of a guest, and pings to and from it.
type guestTraffic struct {
	*world
	stream   *lab.Stream
	to, from *lab.Pings
	lease    *lab.DHCPLease
	vm       *vm
}

func (w *world) startTraffic(g *lab.Guest, v *vm) *guestTraffic {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	w.must(w.Lab.DisableTCPSequenceCheck(ctx))
	stream, err := w.Lab.StartStream(ctx, g.Netns)
	w.must(err)
	u := &guestTraffic{world: w, stream: stream, lease: w.lease(v.mac.String()), vm: v}
	w.waitForStreamData(u.stream)
	u.to, u.from = w.startPings("", v.addr.Addr()), w.startPings(g.Netns, w.Lab.Phys.Gateway)
	return u
}

// waitForReplies waits until the connection and the pings in both directions work. How many pings a migration loses
// depends on the machine's load, so "make bench PARTS=migration" measures that.
func (u *guestTraffic) waitForReplies() {
	u.t.Helper()
	u.waitForStreamData(u.stream)
	u.waitForPingReplies("to the guest", u.to, 10)
	u.waitForPingReplies("from the guest", u.from, 10)
}

// completeMigration ends the migration of a guest that has moved. Traffic must resume because of the guest's own
// announcement, so it is awaited before the slower signals exist: KubeVirt's marks on the target, and the end of the
// source.
func (u *guestTraffic) completeMigration(source, target *vm, from, to worldNode) {
	u.t.Helper()
	u.waitForReplies()
	to.markMigrationCompleted(target)
	from.deleteLauncher(source, corev1.PodSucceeded)
	u.waitForReplies()
}

// migrate migrates the guest under traffic, and returns the pod that the guest is in then.
func (u *guestTraffic) migrate(g *lab.Guest, v *vm, from, to worldNode, name string) *vm {
	u.t.Helper()
	target := moveGuest(g, v, from, to, name)
	u.completeMigration(v, target, from, to)
	return target
}

// stopAndAssertLeaseKept stops the traffic, and checks that the guest has kept its lease. On a busy machine, the target's
// node may have extended it, because the announcement was slow.
func (u *guestTraffic) stopAndAssertLeaseKept() {
	u.t.Helper()
	u.waitForPingReplies("to the guest, after its migrations", u.to, 100)
	u.waitForPingReplies("from the guest, after its migrations", u.from, 100)
	u.must(errors.Join(u.to.Stop(), u.from.Stop(), u.stream.Close()))
	if now := u.world.lease(u.vm.mac.String()); now == nil || now.Addr != u.lease.Addr || now.Expiry.Before(u.lease.Expiry) {
		u.t.Errorf("lease %+v, before %+v", now, u.lease)
	}
	// The check of a migration's target provokes a NAK on purpose, but for another MAC address than the guest's.
	for line := range strings.Lines(u.Lab.DHCP.Log()) {
		rejectsGuest := strings.Contains(line, "DHCPNAK") && strings.Contains(line, u.vm.mac.String())
		if rejectsGuest || strings.Contains(line, "DHCPRELEASE") {
			u.t.Errorf("the server has logged: %s", line)
		}
	}
}

// waitForStreamData waits until data arrives that was sent after the call.
func (w *world) waitForStreamData(s *lab.Stream) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	w.must(s.Flows(ctx))
}
