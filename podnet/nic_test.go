// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import "testing"

func TestSameLink(t *testing.T) {
	link := func(name, topology string, vlan int) NIC {
		conf := NetConf{Topology: topology, PhysicalNetworkName: "physnet", VLANID: vlan}
		conf.Name = name
		return conf.Link()
	}
	lan, blue := link("lan", TopologyLocalnet, 7), link("blue", TopologyLayer2, 7)
	for name, test := range map[string]struct {
		a, b NIC
		want bool
	}{
		"a stored NIC without topology": {lan, NIC{Network: "lan", PhysicalNetwork: "physnet", VLAN: 7}, true},
		"networks on one VLAN":          {lan, link("twin", TopologyLocalnet, 7), true},
		"networks on two VLANs":         {lan, link("other", TopologyLocalnet, 8), false},
		"an overlay with a new uplink":  {blue, link("blue", TopologyLayer2, 8), true},
		"overlays with one uplink":      {blue, link("red", TopologyLayer2, 7), false},
		"an overlay and its uplink":     {blue, lan, false},
		"a name with a new topology":    {blue, link("blue", TopologyLocalnet, 7), false},
		"unknown links":                 {NIC{}, NIC{}, false},
	} {
		if test.a.SameLink(test.b) != test.want || test.b.SameLink(test.a) != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
	}
}
