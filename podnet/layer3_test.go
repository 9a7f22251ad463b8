// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"strings"
	"testing"
)

var layer3 = strings.NewReplacer(`"layer2"`, `"layer3"`, "10.50.0.0/24", "10.50.0.0/16",
	`"nodes"`, `"nodeSubnets":{"a":"10.50.1.0/24","c":"10.50.2.0/24"},"nodes"`).Replace(layer2)

func TestParseLayer3(t *testing.T) {
	conf, err := ParseNetConf([]byte(layer3))
	if err != nil {
		t.Fatal(err)
	}
	if conf.MTU != 1400 || conf.DHCP.Relay.NodeSubnets["c"] != "10.50.2.0/24" {
		t.Errorf("got MTU %d and relay %+v", conf.MTU, conf.DHCP.Relay)
	}
}

func TestParseLayer3Refuses(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{`"layer3"`, `"layer2"`, `ipam.relay.nodeSubnets: Forbidden: is for topology layer3`},
		{`"nodeSubnets"`, `"other"`, `ipam.relay.nodeSubnets: Required value`},
		{`"10.50.0.0/16"`, `""`, `subnets: Required value: topology layer3 needs`},
		{`10.50.0.0/16`, `10.50.0.0/16/24`, `subnets: Invalid value: "10.50.0.0/16/24": must have only one prefix length`},
		{`10.2.0.2`, `10.50.9.9`, `ipam.relay.server: Invalid value: "10.50.9.9": must be outside`},
	} {
		_, err := ParseNetConf([]byte(strings.Replace(layer3, c.from, c.to, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: got %v, want %s", c.to, err, c.want)
		}
	}
}

func TestInvalidNodeSubnetConcernsOnlyItsNode(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{`10.50.2.0/24`, `10.51.2.0/24`, `nodeSubnets[c]: Invalid value: "10.51.2.0/24": must be a smaller part of the network's subnets, 10.50.0.0/16`},
		{`10.50.2.0/24`, `10.50.0.0/16`, `nodeSubnets[c]: Invalid value: "10.50.0.0/16": must be a smaller part`},
		{`10.50.2.0/24`, `10.50.2.1/24`, `nodeSubnets[c]: Invalid value: "10.50.2.1/24": must be a subnet, such as 10.50.2.0/24`},
		{`10.50.2.0/24`, `2001:db8::/64`, `nodeSubnets[c]: Invalid value: "2001:db8::/64": must be an IPv4 subnet`},
		{`"c":`, `"c=d,e":`, `nodeSubnets: Invalid value: "c=d,e": each key must be the name of a node`},
	} {
		conf, err := ParseNetConf([]byte(strings.Replace(layer3, c.from, c.to, 1)))
		if err != nil {
			t.Fatal(err)
		}
		for node := range conf.DHCP.Relay.NodeSubnets {
			subnet, err := conf.NodeSubnet(node)
			if isValid := node == "a"; subnet.IsValid() != isValid || (err == nil) != isValid || !isValid && !strings.Contains(err.Error(), c.want) {
				t.Errorf("with %s, node %s has %s: got %v, want %s", c.to, node, subnet, err, c.want)
			}
		}
	}
}
