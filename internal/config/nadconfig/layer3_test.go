// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import "testing"

func TestNodeListedTwice(t *testing.T) {
	for second, want := range map[string]string{"n1": `key "ipam.relay.nodeSubnets.n1" is set twice, with different values`, "n2": ""} {
		config := `{"cniVersion": "1.0.0", "name": "green", "type": "ovn-dhcp", "topology": "layer3", "subnets": "10.50.0.0/16",
			"ipam": {"type": "dhcp", "relay": {"server": "10.2.0.2", "address": "10.1.0.50/24", "nextHop": "10.1.0.1", "nodes": ["n1"],
			"nodeSubnets": {"n1": "10.50.1.0/24", "` + second + `": "10.50.2.0/24"}}}}`
		read := Read("ns/green", config, "ovn-dhcp")
		got := ""
		for _, m := range read.Mistakes {
			got += m.String()
		}
		if got != want || read.Conf == nil {
			t.Errorf("with a second node %s: got %q and %v, want %q", second, got, read.Conf, want)
		}
	}
}
