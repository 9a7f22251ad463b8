//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestServerLosesLeases has Kea lease the addresses of two running pods again, one on each node. A new
// pod or a virtual machine must decline those that it gets, and end with a free one. Kea offers the next address
// whenever a DISCOVER is repeated, so an ADD may skip some.
func TestServerLosesLeases(t *testing.T) {
	t.Parallel()
	t.Run("localnet", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
		kea, err := w.Lab.StartKea(t.Context(), time.Hour)
		w.must(err)
		w.testTakenAddressesDeclined(kea)
	})
	t.Run("layer2", func(t *testing.T) {
		t.Parallel()
		w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}})
		kea, err := w.Lab.Overlay.StartKea(t.Context(), time.Minute, 100*time.Second)
		w.must(err)
		w.must(kea.SetLeaseTime(t.Context(), time.Hour))
		w.testTakenAddressesDeclined(kea)
	})
}

func (w *world) testTakenAddressesDeclined(kea *lab.Kea) {
	var held []netip.Addr
	for node, name := range []string{"first", "second"} {
		pod, netns := w.newPod(name, node)
		_, addr := resultAddresses(w.t, w.callCNI(node, w.Attach("ADD", pod, w.lan, netns)))
		held = append(held, addr.Addr())
	}
	declines := w.addAfterLeaseLoss(kea, held, "near", 0) + w.addAfterLeaseLoss(kea, held, "far", 1)
	w.vms = true
	declines += w.addAfterLeaseLoss(kea, held, "vm", 1)
	if w.Lab.Overlay == nil {
		w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
		declines += w.addAfterLeaseLoss(kea, held, "answered", 0)
	}
	if declines == 0 {
		w.t.Error("the server has leased no address that a pod holds")
	}
}
