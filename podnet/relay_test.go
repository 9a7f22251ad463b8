// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"strings"
	"testing"
)

const layer2 = `{"name":"blue","netAttachDefName":"ns/blue","topology":"layer2","subnets":"10.50.0.0/24",
"ipam":{"type":"dhcp","relay":{"server":"10.2.0.2","address":"10.1.0.50/24","nextHop":"10.1.0.1","nodes":["a","b"]}}}`

func TestParseLayer2(t *testing.T) {
	for _, config := range []string{layer2, strings.Replace(layer2, `"10.2.0.2"`, `["10.2.0.2"]`, 1)} {
		conf, err := ParseNetConf([]byte(config))
		if err != nil {
			t.Fatal(err)
		}
		if conf.MTU != 1400 || conf.DHCP.Relay.Server != "10.2.0.2" {
			t.Errorf("got MTU %d and relay %+v", conf.MTU, conf.DHCP.Relay)
		}
	}
}

func TestParseLayer2Refuses(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{`"layer2"`, `"layer4"`, `topology: Invalid value: "layer4": ipam.type dhcp is for topology localnet, layer2 or layer3`},
		{`"layer2"`, `"localnet"`, `ipam.relay: Forbidden: is for topology layer2`},
		{`"relay"`, `"other"`, `ipam.relay: Required value`},
		{`"10.50.0.0/24"`, `""`, `subnets: Required value: topology layer2 needs`},
		{`10.50.0.0/24`, `10.50.0.0/24,10.51.0.0/24`, `must be one subnet`},
		{`10.50.0.0/24`, `10.50.0.0/24,2001:db8::/64`, `OVN relays only DHCPv4`},
		{`10.50.0.0/24`, `10.50.0.1/24`, `must be a subnet, such as 10.50.0.0/24`},
		{`10.50.0.0/24`, `10.50.0.0/31`, `prefix length from 8 to 30`},
		{`10.50.0.0/24`, `224.0.0.0/24`, `subnets: Invalid value: "224.0.0.0/24"`},
		{`"10.2.0.2"`, `"10.2.0.2, 10.2.0.3"`, `OVN relays to only one server`},
		{`"10.2.0.2"`, `["10.2.0.2","10.2.0.3"]`, `"10.2.0.2,10.2.0.3": must be one address`},
		{`"10.2.0.2"`, `"dhcp.example.com"`, `ipam.relay.server: Invalid value: "dhcp.example.com"`},
		{`"10.2.0.2"`, `"2001:db8::2"`, `must be the IPv4 address of the DHCP server`},
		{`"10.2.0.2"`, `"10.50.0.2"`, `must be outside the network's own subnet`},
		{`"10.2.0.2"`, `"10.1.0.50"`, `must not be the relay's own address`},
		{`"10.2.0.2"`, `"10.1.0.255"`, `ipam.relay.server: Invalid value: "10.1.0.255"`},
		{`"10.2.0.2"`, `7`, `ipam.relay.server: Invalid value: "7": must be the IPv4 address`},
		{`10.1.0.50/24`, `10.1.0.50`, `ipam.relay.address: Invalid value: "10.1.0.50"`},
		{`10.1.0.50/24`, `10.1.0.0/24`, `ipam.relay.address: Invalid value: "10.1.0.0/24"`},
		{`10.1.0.50/24`, `10.1.0.50/8`, `must not overlap`},
		{`"10.1.0.1"`, `"10.3.0.1"`, `must be a host of the uplink's subnet, 10.1.0.0/24`},
		{`"10.1.0.1"`, `"10.1.0.50"`, `must differ from ipam.relay.address`},
		{`"10.1.0.1"`, `""`, `ipam.relay.nextHop: Required value`},
		{`["a","b"]`, `[]`, `ipam.relay.nodes: Required value`},
		{`["a","b"]`, `["a","a"]`, `ipam.relay.nodes[1]: Duplicate value: "a"`},
		{`["a","b"]`, `["a,b"]`, `ipam.relay.nodes[0]: Invalid value: "a,b"`},
		{`["a","b"]`, `["a","b","c","d","e","f","g","h","i"]`, `has 9 nodes, but the limit is 8`},
		{`"dhcp",`, `"dhcp","ipv6":"auto",`, `ipam.ipv6: Invalid value: "auto": must be off on topology layer2`},
		{`"dhcp",`, `"dhcp","ipv4":"static",`, `ipam.ipv4: Invalid value: "static": must be dhcp on topology layer2`},
		{`"dhcp",`, `"dhcp","ipv4":"off",`, `ipam.ipv4: Invalid value: "off": must be dhcp on topology layer2`},
		{`"dhcp",`, `"dhcp","answer":"ovn",`, `ipam.answer: Invalid value: "ovn": is for topology localnet`},
	} {
		_, err := ParseNetConf([]byte(strings.Replace(layer2, c.from, c.to, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: got error %v, want one with %q", c.to, err, c.want)
		}
	}
}
