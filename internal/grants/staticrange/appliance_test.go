// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const applianceList = `
- {routedPrefixes: [10.0.0.0/8, 10.8.0.0/16], subnet: 10.1.0.0/24, namespaces: [edge, vpn]}
- {routedPrefixes: ["::/0"], subnet: "2001:db8::/64", namespaces: [edge]}
- {range: 10.2.0.30, subnet: 10.2.0.0/24, virtualMACs: ["00:00:5E:00:01:33"], namespaces: [edge]}
- {virtualMACs: ["00:00:5e:00:02:01"], namespaces: [edge]}
- {stations: 4, namespaces: [lab]}
- {stations: 2, namespaces: [lab]}
- {range: 10.3.0.9, subnet: 10.3.0.0/24, namespaces: [other]}`

func TestGrantPrivileges(t *testing.T) {
	ranges, err := rangesIn(applianceList)
	if err != nil || len(ranges) != 2 {
		t.Fatalf("got the ranges %v and the error %v, want two ranges", ranges, err)
	}
	rules, _ := rulesIn(applianceList)
	all := podnet.Appliance{All: true}
	route := func(text string) podnet.Appliance {
		return podnet.Appliance{Privileges: podnet.Privileges{RoutedPrefixes: []netip.Prefix{netip.MustParsePrefix(text)}}}
	}
	const onLink = "[10.1.0.0/24 10.2.0.0/24 10.3.0.0/24 2001:db8::/64]"
	for _, c := range []struct {
		namespace, virtual string
		request            podnet.Appliance
		want               string
	}{
		{"edge", "", all, "&{{[10.0.0.0/8 ::/0] [] 0 []} " + onLink + "}"},
		{"edge", "10.2.0.30", all, "[00:00:5e:00:01:33 00:00:5e:00:02:01]"},
		{"edge", "10.2.0.31", all, "[00:00:5e:00:02:01]"},
		{"lab", "", all, "&{{[] [] 4 []} []}"},
		{"other", "10.3.0.9", all, "&{{[] [] 0 []} []}"},
		{"vpn", "", route("10.9.0.0/16"), "&{{[10.9.0.0/16] [] 0 []} " + onLink + "}"},
		{"vpn", "", route("0.0.0.0/0"), "namespace vpn may not route 0.0.0.0/0: its routedPrefixes are [10.0.0.0/8]"},
		{"lab", "", route("10.9.0.0/16"), "its routedPrefixes are none; a cluster administrator"},
		{"lab", "", podnet.Appliance{Privileges: podnet.Privileges{Stations: 5}}, "its limit is 4"},
		{"vpn", "10.2.0.30", podnet.Appliance{Privileges: podnet.Privileges{VirtualMACs: []string{"00:00:5e:00:01:33"}}}, "may not use 00:00:5e:00:01:33"},
	} {
		request := &podnet.Static{Appliance: &c.request}
		if c.virtual != "" {
			request.Virtual = []netip.Addr{netip.MustParseAddr(c.virtual)}
		}
		if got := fmt.Sprint(rules.Grant(c.namespace, request, ranges)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}

	second, _ := rulesIn(`[{virtualMACs: ["00:00:5e:00:02:01"], namespaces: [vpn]}]`)
	request := &podnet.Static{Appliance: &all, Virtual: []netip.Addr{netip.MustParseAddr("10.2.0.30")}}
	if grant, err := append(rules, second...).Grant("vpn", request, ranges); err == nil {
		t.Errorf("two lists give a virtual MAC address to two namespaces, and one gets %v", grant)
	}
}

func TestVoidItemKeepsItsSubnetFromRouters(t *testing.T) {
	for _, item := range []string{
		"{routedPrefixes: [0.0.0.0/0], subnet: 10.7.0.0/24, namespace: [other]}",
		"{range: 10.7.0.10-19, subnet: 10.7.0.0/24, namespaces: [other]}",
		"{range: 10.70.0.10, subnet: 10.7.0.0/24, namespaces: [other]}",
		"{rnage: 10.7.0.10, subnet: 10.7.0.0/24, namespaces: [other], adopt: true}",
	} {
		items, _ := ParseAnnotation(applianceList + "\n- " + item)
		list := Merge(items)
		grant, err := list.Appliances.Grant("vpn", &podnet.Static{Appliance: &podnet.Appliance{All: true}}, list.Ranges)
		if err != nil || !podnet.PrefixesCover(grant.OnLink, netip.MustParsePrefix("10.7.0.0/24")) {
			t.Errorf("%s: got %v and the error %v, want 10.7.0.0/24 on the link", item, grant, err)
		}
	}
}

func TestInvalidPrivileges(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"subnet: 10.1.0.0/24, ", "", "[0].subnet: must be set with routedPrefixes"},
		{"subnet: 10.1.0.0/24", "subnet: lan", `[0].subnet: invalid value "lan"`},
		{"10.8.0.0/16", "10.8.0.1/16", "write 10.8.0.0/16"},
		{"10.8.0.0/16", "10.8.0.1", `[0].routedPrefixes: invalid value "10.8.0.1"`},
		{"10.8.0.0/16", "169.254.0.0/16", "can't be routed"},
		{"10.0.0.0/8", "10.1.0.128/25", "is inside the subnet"},
		{`"::/0"`, "0.0.0.0/0", "write an item for each family"},
		{"routedPrefixes", "routedPrefix", `did you mean "routedPrefixes"`},
		{"00:00:5E:00:01:33", "02:00:00:00:01:33", "[2].virtualMACs: invalid value"},
		{"00:00:5E:00:01:33", "00:00:5e:00:01:00", "from 01 to ff"},
		{`02:01"], namespaces: [edge]`, `02:01"], namespaces: [edge, vpn]`, "only one namespace"},
		{`02:01"], namespaces: [edge]`, `01:33"], namespaces: [vpn]`, "granted to edge and vpn"},
		{"stations: 4", "stations: 33", "[4].stations: invalid value 33"},
		{"stations: 4", "stations: 0", "[4].range: must be set, unless the item grants routedPrefixes"},
		{"stations: 4", "subnet: 10.4.0.0/24", "remove an item that grants nothing"},
		{"stations: 4", "stations: 4, network: lan", "[4].network: remove this field"},
		{`"::/0"`, "::/0", `in quotes, as in ["::/0"]`},
		{"subnet: 10.1.0.0/24", "subnet: 10.1.0.5/32", `[0].subnet: invalid value "10.1.0.5/32": must be the network's subnet`},
		{"2001:db8::/64", "2001:db8::/120", "a prefix length of 64"},
		{"stations: 4", "roles: [DHCPServer]", `"roles": unknown field`},
		{"stations: 4", "stations: many", "must be a whole number"},
		{"stations: 4", "stations: 4, adopt: true", "[4].range: must be set"},
		{"stations: 4, namespaces: [lab]", "stations: 4", "[4].namespaces: must list"},
	} {
		_, err := rangesIn(strings.Replace(applianceList, c.old, c.new, 1))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// FuzzParseAppliances checks that no list lets a router send from a subnet that the list names.
func FuzzParseAppliances(f *testing.F) {
	f.Add(applianceList)
	f.Fuzz(func(t *testing.T, text string) {
		rules, err := rulesIn(text)
		if err != nil {
			return
		}
		ranges, _ := rangesIn(text)
		grant, err := rules.Grant("edge", &podnet.Static{Appliance: &podnet.Appliance{All: true}}, ranges)
		if err != nil {
			return
		}
		for _, p := range grant.Forwardable() {
			for _, rule := range rules {
				if p.Overlaps(rule.Subnet) {
					t.Errorf("%s is forwardable, but %s is on the link", p, rule.Subnet)
				}
			}
		}
	})
}
