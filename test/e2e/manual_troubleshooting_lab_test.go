//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestTroubleshootingPage causes the faults that the README and the page on troubleshooting show, and checks their output.
func TestTroubleshootingPage(t *testing.T) {
	t.Parallel()
	const page = "docs/operations/troubleshooting.md"
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.attachMember("default", "web", 0, nil)
	w.attachMember("default", "cache", 1, nil)
	w.waitForManual(manual.Output{Page: "README.md", Command: "kubectl ovn-dhcp status", Await: []string{"bound"}})

	imported := w.newVM("imported", 0)
	defer w.startStaticAddress(w.addGuest(imported), w.hostPrefix(40))()
	w.waitForVerdict(status.Reachable, "web", "cache")
	repair := worldNode{w.world, 1}.removeVLAN()
	defer repair()
	w.waitForManual(manual.Output{
		Page:    page,
		Command: "kubectl ovn-dhcp trace vm/imported",
		Await:   []string{"OUTAGE", "adoption"},
		Only:    []string{"^OUTAGE"},
		Varies:  []string{`at least \d+`},
	}, w.socketArgs(0)...)
	for _, page := range []string{page, "README.md"} {
		w.waitForManual(manual.Output{
			Page:    page,
			Command: "kubectl ovn-dhcp trace pod/cache",
			Await:   []string{"OUTAGE: " + podevent.SiteUnreachable, "why: the node's switch port"},
			Only:    []string{"^OUTAGE"},
		}, w.nodeSockets(1), "--controller-socket", w.controllerSockets(0, 1))
	}
}
