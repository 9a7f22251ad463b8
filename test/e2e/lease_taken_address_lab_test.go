//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"slices"
	"strings"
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

// addAfterLeaseLoss has Kea lose its leases, and then adds and deletes a pod. It returns the number of DECLINEs.
func (w *world) addAfterLeaseLoss(kea *lab.Kea, held []netip.Addr, name string, node int) (declines int) {
	w.t.Helper()
	w.must(kea.LoseLeases(w.t.Context()))
	before := len(kea.Log())
	pod, netns := w.newPod(name, node)
	call := w.Attach("ADD", pod, w.lan, netns)
	_, addr := resultAddresses(w.t, w.callCNI(node, call))
	if w.vms {
		addr = w.waitForAddressOtherThan(pod, held...)
	}
	log := kea.Log()[before:]
	if slices.Contains(held, addr.Addr()) {
		w.t.Errorf("%s got %s, which another pod holds", name, addr)
	}
	for _, taken := range held {
		declined := strings.Contains(log, "DHCPDECLINE for addr "+taken.String())
		if declined {
			declines++
		}
		if !declined && strings.Contains(log, "lease "+taken.String()+" has been allocated") {
			w.t.Errorf("%s has not declined %s:\n%s", name, taken, log)
		}
	}
	if !w.vms {
		w.waitForPing(netns, held[0].String())
	}
	call.Command = "DEL"
	w.callCNI(node, call)
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	return declines
}
