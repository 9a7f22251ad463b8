// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestStatusFollowsTheNetwork changes the range and the IP families of a network while a static pod runs. It needs the
// Kubernetes API, whose Events outlast the controller that has created them.
func TestStatusFollowsTheNetwork(t *testing.T) {
	t.Parallel()
	const wide = "[{network: lan, range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default]}]"
	w := newKubeWorld(t, site.Options{ControllerArgs: []string{"--static-ranges", wide}})
	pod := w.podWithStaticAddresses("default", "db", 0, "10.1.192.40", "")
	w.callCNI(0, w.prepareAdd(pod, w.lan))
	restartWith := func(running int, ranges string) {
		w.must(w.StopController(running, syscall.SIGTERM))
		w.must(w.SetControllerFlag("--static-ranges", ranges))
		w.must(w.StartController())
	}
	status := []string{"status", w.sourceFlag}
	const noProblem = " address   -\n"

	restartWith(0, strings.Replace(wide, ".49", ".19", 1))
	w.waitForPodEvent(pod, podevent.StaticRangeMismatch, "its next start will fail")
	w.waitForReport(0, status, "note:"+podevent.StaticRangeMismatch)
	restartWith(1, wide)
	w.waitForReport(0, status, noProblem)

	ipv6Only := map[string]any{"type": "dhcp", "ipv4": podnet.IPv4Off, "ipv6": podnet.IPv6Auto}
	w.must(w.PutNetwork(w.lanWith(map[string]any{"ipam": ipv6Only})))
	w.waitForReport(0, append(status, "--problems"), podevent.IPFamilyTurnedOff)
	w.waitForReport(0, w.traceArgs(pod, 2), "ipam.ipv4 of network", "failed at: logical port")
	w.must(w.PutNetwork(w.lan))
	w.waitForReport(0, status, noProblem)
	w.waitForReachable("10.1.192.40")
}
