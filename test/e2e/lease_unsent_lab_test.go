// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestRenewalNotSent lets a pod's own firewall reject the node's DHCP messages. Since the server is never asked, status,
// trace and the Event must name the node's failure, and not blame the server.
func TestRenewalNotSent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	_, err := w.Lab.StartKea(t.Context(), 12*time.Second)
	w.must(err)
	pod, netns := w.newPod("web", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	w.runIn(netns, "nft", `add table netdev own; add chain netdev own out { type filter hook egress device net1 priority 0; };
		add rule netdev own out udp dport 67 drop`)

	const cause = "send DHCP message"
	problems := []string{"status", "--problems", w.sourceFlag}
	w.waitForPodEvent(pod, podevent.DHCPLeaseLost, cause)
	w.waitForReport(0, problems, podevent.RenewalNotSent)
	w.waitForReport(0, w.traceArgs(pod, 0), "the node can't send the request to renew the lease", cause)

	w.runIn(netns, "nft", "delete table netdev own")
	w.waitForPodAddress(pod, netns, addr)
	w.waitForPing(physicalNetwork, addr.Addr().String())
	w.eventually(func() string {
		if out := w.runReport(0, problems...); strings.Contains(out, pod.Name) {
			return "status still lists the pod:\n" + out
		}
		return ""
	})
}
