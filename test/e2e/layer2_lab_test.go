//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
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
