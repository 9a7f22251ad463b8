//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestServerIsLateAfterPowerCut reboots all nodes and the router, and starts the DHCP server last. The nodes still have the pods'
// leases on disk, so each client begins with a REQUEST. The commands must name the server, and print its remedy once.
func TestServerIsLateAfterPowerCut(t *testing.T) {
	t.Parallel()
	if dropsEvents() {
		t.Skip("status needs the node's Event")
	}
	w := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, NodeArgs: []string{"--add-timeout", "20s", "--install-timeout", "15s"}})
	relay, err := w.Lab.StartRelay(t.Context())
	w.must(err)
	server, err := relay.StartDnsmasq(t.Context())
	w.must(err)
	setRouterARP := func(state string) {
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "link", "set", w.Lab.Phys.Bridge, "arp", state)))
	}
	var pods []*corev1.Pod
	var before []site.Call
	for i := range 4 {
		pod := w.Pod("default", fmt.Sprint("web", i), i%2, fmt.Sprint("uid-web", i))
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: w.lan.Name}
		pods = append(pods, pod)
		before = append(before, w.prepareAdd(pod, w.lan))
		w.callCNI(i%2, before[i])
	}

	w.must(server.Stop())
	setRouterARP("off")
	for node := range 2 {
		w.must(w.StopNode(node, syscall.SIGKILL))
	}
	for _, pod := range pods {
		w.must(w.Lab.DelNetns("sandbox-" + pod.Name))
	}
	for node := range 2 {
		w.must(w.StartNode(t.Context(), node))
	}
	var waits []func()
	for i, pod := range pods {
		before[i].Command = "DEL"
		w.callCNI(i%2, before[i])
		waits = append(waits, w.keepAdding(i%2, w.Attach("ADD", pod, w.lan, w.addNetns("next-"+pod.Name))))
	}
	setRouterARP("on")

	w.eventually(func() string {
		if out, _ := w.runProduct("status", "--problems"); strings.Count(out, "DHCPServerSilent") != len(pods) {
			return "status doesn't name the server for each pod:\n" + out
		}
		return ""
	})
	for _, args := range [][]string{{"health"}, w.traceLANArgs()} {
		w.eventually(func() string {
			out, err := w.runProduct(args...)
			text := unwrapped(out)
			if err == nil || !strings.Contains(text, "DHCPServerSilent") || strings.Count(text, "what to do:") != 1 || strings.Count(text, finding.ServerDown.Remedy) != 1 {
				return fmt.Sprintf("%s: %v, want it to fail with one remedy, for the server:\n%s", args[0], err, out)
			}
			t.Logf("%s prints:\n%s", args[0], out)
			return ""
		})
	}
	if out, _ := w.runProduct("health", "--full"); strings.Count(out, "OUTAGE: DHCPServerSilent") != len(pods) {
		t.Errorf("health --full doesn't print each case:\n%s", out)
	}

	w.must(server.Start(t.Context()))
	for _, waitForSuccess := range waits {
		waitForSuccess()
	}
	w.waitForAdminReport([]string{"status", "--problems"}, "No attachments match")
}
