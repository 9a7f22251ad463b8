// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// TestRollCallIsNoConflict asks hosts that are checking their addresses. They ignore the hardware type of IEEE 802, so that
// only the second round finds them. TestAuditedMACLeavesUnnoticed in test/e2e shows that Linux answers that type.
func TestRollCallIsNoConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		segment := simnet.New(1, simnet.Noise{})
		node := segment.AddNode("node1")
		port := node.AddPort("guest")
		call := RollCall{NIC: state.Attachment{HostIfName: "guest"}, Wait: 50 * time.Millisecond}
		for range 40 {
			h := port.AddHost(segment.NewMAC(), segment.NewAddr())
			h.KeepCheckingAddress()
			call.Hosts = append(call.Hosts, Neighbor{Addr: h.Addr(), MAC: h.MAC})
		}
		moved := segment.AddHost(segment.NewMAC(), segment.NewAddr())
		moved.KeepCheckingAddress()
		budget, err := framebudget.New(0, nil)
		must(err)
		ctx := call.NIC.WithFrameBudget(framebudget.NewContext(t.Context(), budget))

		var present []string
		for call.Round = range 2 {
			present, err = New(node.Links()).CallRoll(ctx, call)
			must(err)
		}
		if len(present) != len(call.Hosts) {
			t.Fatalf("%d of %d hosts have kept their addresses and replied", len(present), len(call.Hosts))
		}
		if replies := node.TakeFrames(); replies[19].At.Sub(replies[0].At) < 2*time.Second {
			t.Error("the replies have reached the site in a burst")
		}

		link, _, err := node.Links().AsWorkload(call.NIC, rawlink.Options{})
		must(err)
		defer link.Close()
		must(SearchNetwork(ctx, link, segment.NewMAC(), []Neighbor{{Addr: moved.Addr()}}))
		time.Sleep(time.Second)
		if len(node.TakeFrames()) == 0 || !segment.Gateway.Ping(moved.Addr()) {
			t.Error("the host that has moved away wasn't asked, or has given its address up")
		}
	})
}
