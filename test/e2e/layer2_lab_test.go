//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// quickOverlayCases run in CI.
var quickOverlayCases = []overlayCase{
	{"lease, renewal and RELEASE", overlayWorld.testLeaseAndRelease},
	{"rebinding", overlayWorld.testRebinding},
	{"changed address", overlayWorld.testAddressChange},
	{"RELEASE without the pod", overlayWorld.testReleaseWithoutPod},
	{"full MTU", overlayWorld.testFullMTU},
	{"guards", overlayWorld.testForgedFrames},
	{"deny policy", overlayWorld.testLeaseUnderDeny},
	{"QoS", overlayWorld.testDSCP},
	{"static address", overlayWorld.testStaticAddress},
	{"adopted addresses", overlayWorld.testAdoption},
	{"floods", overlayWorld.testFloodLimits},
}

// TestOverlay has a layer2 network on two nodes, of which one has the uplink. dnsmasq is one routed hop from that.
func TestOverlay(t *testing.T) {
	testenv.Declare(t, testenv.OVN25)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 2, 1)
	w.testTraceNetworkWithoutPods()
	w.runCases(quickOverlayCases)
	w.testTraceNetworkAfterPods()
	w.assertMatchesParsed()
}

// testOverlayRejected adds a layer2 network to a site whose OVN can't relay DHCP. The NAD must be told why, and get no
// rows.
func (w *world) testOverlayRejected() {
	w.t.Helper()
	blue := w.lanWith(map[string]any{
		"name": "blue", "topology": "layer2", "subnets": "10.50.0.0/24",
		"ipam": map[string]any{"type": "dhcp", "relay": map[string]any{
			"server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": []string{"node1"},
		}},
	})
	blue.Name = "blue"
	w.must(w.PutNetwork(blue))
	w.waitForProblem("networkattachmentdefinition.default.blue", "InvalidNetworkConfig", "needs OVN 24.09 or later")
	if rows := w.nbctl("show"); strings.Contains(rows, "blue") {
		w.t.Errorf("the refused network has rows:\n%s", rows)
	}
}
