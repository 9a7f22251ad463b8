// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestDefaultNetworkProvidesDefaultRoute(t *testing.T) {
	for _, c := range []struct {
		name, defaultNetwork, networks, ifname string
		route, warning                         bool
	}{
		{"with a namespace", "ns/lan", "", "eth0", true, false},
		{"in Multus' namespace", "lan", "", "eth0", true, false},
		{"with an interface", "ns/lan@lan0", "", "lan0", true, false},
		{"as JSON", `[{"namespace":"ns","name":"lan","interface":"lan0"}]`, "", "lan0", true, false},
		{"from Multus' configuration", "", "", "eth0", true, false},
		{"from Multus' configuration, and selected again", "", "lan", "eth0", true, false},
		{"with a secondary network", "ns/lan", `[{"name":"dmz","default-route":null}]`, "eth0", true, false},
		{"another network asks for the route", "ns/lan", `[{"name":"dmz","default-route":["192.0.2.1"]}]`, "eth0", false, false},
		{"another network has an empty list", "", `[{"name":"dmz","default-route":[]}]`, "eth0", false, false},
		{"its own gateway", `[{"name":"lan","default-route":["192.0.2.1"]}]`, "dmz", "eth0", true, false},
		{"an empty list", `[{"name":"lan","default-route":[]}]`, "", "eth0", true, false},
		{"an empty list and a secondary network", `[{"name":"lan","default-route":[]}]`, "dmz", "eth0", false, true},
		{"secondary", "ns/lan", "lan", "net1", false, false},
		{"secondary named eth0", "ns/dmz@dmz0", "lan@eth0", "eth0", false, false},
		{"one of Multus' defaultNetworks", "", "", "net1", false, false},
	} {
		annotations := map[string]string{DefaultNetworkAnnotation: c.defaultNetwork, podnet.SelectionAnnotation: c.networks}
		element, request, err := Parse(annotations, "ns").For("ns/lan", c.ifname)
		if err != nil || request.DefaultRoute != c.route {
			t.Errorf("%s: default route = %v, %v, want %v", c.name, request.DefaultRoute, err, c.route)
		}
		warnings, err := element.Check()
		if err != nil || (len(warnings) > 0) != c.warning {
			t.Errorf("%s: warnings = %q, %v", c.name, warnings, err)
		}
	}
}
