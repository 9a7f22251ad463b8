// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

// TestSuccessorInOtherZone deletes a pod by force. Its port would draw the traffic of a pod that has its MAC address now.
func TestSuccessorInOtherZone(t *testing.T) {
	elsewhere := strings.NewReplacer("nodeName: n1", "nodeName: n2", "uid-", "uid-new-").Replace
	for name, c := range map[string]struct {
		pod   string
		ports []string
	}{
		"same name":         {pod: fixture.Pod("p1", mac1, "")},
		"other name":        {pod: fixture.Pod("p2", mac1, "")},
		"other MAC address": {pod: fixture.Pod("p1", mac2, ""), ports: []string{port1}},
	} {
		t.Run(name, func(t *testing.T) {
			startBenchInZone(t, "n1", func(b *bench) {
				b.db.setUp(t, port1, true)
				b.change("- Pod ns/p1")
				b.wantNetworkAnd("while a RELEASE may follow", port1)
				b.change(elsewhere(c.pod))
				b.wantNetworkAnd("with the new pod", c.ports...)
			}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"), recordedNode(t, "n1"), recordedNode(t, "n2"))
		})
	}
}
