// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

func TestOnlyLostConversationsAreProblems(t *testing.T) {
	const all, one = "ff:ff:ff:ff:ff:ff", "02:00:00:00:00:01"
	for name, c := range map[string]struct {
		sample           sampler.Sample
		to               string
		problems, events int
		text             string
	}{
		"a second address asks for the gateway": {packetTo("192.0.2.30", "192.0.2.1", sampler.ARP), all, 1, 1, "192.0.2.30"},
		"it is only announced":                  {packetTo("192.0.2.30", "192.0.2.30", sampler.ARP), all, 0, 1, "192.0.2.30"},
		"broadcasts from an inner bridge":       {packetTo("172.17.0.1", "255.255.255.255", "UDP"), all, 0, 1, "172.17.0.1"},
		"answers to a scanner":                  {packetTo("172.17.0.1", "192.0.2.99", sampler.ARP), one, 0, 1, "172.17.0.1"},
		"answers to the probes of a trace":      {packetTo("172.17.0.1", "0.0.0.0", sampler.ARP), one, 0, 0, ""},
		"replies from the pod IP":               {packetTo("10.244.1.5", "10.244.2.9", "TCP"), one, 1, 1, "own address on the cluster network"},
	} {
		t.Run(name, func(t *testing.T) {
			runNode(t, func(n *testNode) {
				c.sample.DestinationMAC = c.to
				n.send(c.sample, 60)
				n.want("after a minute", c.problems, c.events, c.text)
			})
		})
	}
}

func TestClaimOutlastsItsSample(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.send(packetTo("192.0.2.30", "192.0.2.1", sampler.ARP), 1)
		n.send(packetFrom("192.0.2.30"), 10)
		if !n.Trace(n.t.Context(), n.a)[0].Facts.Claimed {
			n.t.Error("the packets pass for forwarded ones")
		}
	})
}
