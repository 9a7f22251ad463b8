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

// TestTroubleshootingPage causes the faults that the page on troubleshooting shows, and checks its output and the README's.
func TestTroubleshootingPage(t *testing.T) {
	t.Parallel()
	const page = "docs/operations/troubleshooting.md"
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	w.attachMember("default", "web", 0, nil)
	w.attachMember("default", "cache", 1, nil)
	w.followReadme()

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
	w.waitForManual(manual.Output{
		Page:    page,
		Command: "kubectl ovn-dhcp trace pod/cache",
		Await:   []string{"OUTAGE: " + podevent.SiteUnreachable, "why: the node's switch port"},
		Only:    []string{"^OUTAGE"},
	}, w.nodeSockets(1), "--controller-socket", w.controllerSockets(0, 1))
}

// followReadme creates the README's network, starts a pod on it, and checks what the README shows of that pod.
func (w *world) followReadme() {
	w.t.Helper()
	const readme = "../../README.md" // The path is relative to the guides.
	network := w.guideNetwork(readme)
	network.Namespace = manual.Namespace
	w.must(w.PutNetwork(network))
	pod := w.Pod(network.Namespace, "app", 0, "uid-app")
	pod.Annotations = map[string]string{"k8s.v1.cni.cncf.io/networks": network.Name}
	w.startGuidePod(pod, network)
	w.waitForGuideStatus(readme, "-n demo", "demo/lan", "bound")
}
