//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestOnlyStallsExcuseLostPings tests the helpers that tolerate no loss. They must pass over the pings that a stalled
// switch loses, and report those that a flow drops.
func TestOnlyStallsExcuseLostPings(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	addr := w.attachMember("default", "web", 0, nil).addr
	w.waitForPing(physicalNetwork, addr.String())
	rounds := w.newPingRounds([]netip.Addr{addr})
	defer rounds.close()
	pings, err := w.Lab.StartSlowPings(t.Context(), physicalNetwork, addr)
	w.must(err)
	defer pings.Stop()
	result := func() lab.PingResult {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		r, err := pings.Result(ctx, 10)
		w.must(err)
		t.Log(r)
		return r
	}
	result()

	// The kernel discards the packets for a neighbor that doesn't answer ARP.
	thaw, err := w.Lab.Freeze("node1/ovs-vswitchd")
	w.must(err)
	w.runInPhys("ip neigh flush to " + addr.String())
	round := make(chan error, 1)
	go func() { round <- rounds.runRound() }()
	w.waitForLostPings(physicalNetwork, addr.String())
	w.waitForLostPings(physicalNetwork, addr.String())
	w.must(thaw())
	if err := <-round; err != nil || rounds.stalled.Load() != 1 {
		t.Errorf("the round in the stall has the error %v, and %d rounds count as stalled", err, rounds.stalled.Load())
	}
	if r := result(); r.Lost > 0 || r.LostInStalls == 0 {
		t.Errorf("after the stall: %v", r)
	}

	// A busy machine may stall by itself, so the flow stays until a round has begun outside of any stall.
	w.runOnNode(0, "ovs-ofctl", "add-flow", "br-ex", "cookie=7,priority=60000,icmp,actions=drop")
	w.waitForLostPings(physicalNetwork, addr.String())
	rounds.patience = 5 * time.Second
	poll.Eventually(t, poll.True("a round to fail", func() bool { return rounds.runRound() != nil }))
	w.runOnNode(0, "ovs-ofctl", "del-flows", "br-ex", "cookie=7/-1")
	if r := result(); r.Lost == 0 {
		t.Errorf("after the flow has dropped pings: %v", r)
	}
}
