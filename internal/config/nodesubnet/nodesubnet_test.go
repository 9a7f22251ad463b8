// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodesubnet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// decide takes lists such as "n1=1.0/24 n2=2.0/24" of the NADs a, b and so on, and leases such as "n1=1.7/24,1.1". All are in 10.50.0.0/16.
func decide(lists []string, leases string) Decision {
	const net = "10.50."
	var parsed []List
	for i, list := range lists {
		conf := &podnet.NetConf{Topology: podnet.TopologyLayer3, Subnets: net + "0.0/16"}
		conf.DHCP.Relay = &podnet.Relay{NodeSubnets: map[string]string{}}
		for item := range strings.FieldsSeq(list) {
			node, subnet, _ := strings.Cut(item, "=")
			conf.DHCP.Relay.NodeSubnets[node] = net + subnet
		}
		parsed = append(parsed, ListOf(string(rune('a'+i)), conf))
	}
	var all []Lease
	for lease := range strings.FieldsSeq(leases) {
		node, rest, _ := strings.Cut(lease, "=")
		addr, router, _ := strings.Cut(rest, ",")
		gateway, _ := netip.ParseAddr(net + router)
		all = append(all, LeaseOf(node, netip.MustParsePrefix(net+addr), gateway))
	}
	return Decide(parsed[0].Whole, parsed, all)
}

func TestDecide(t *testing.T) {
	for name, test := range map[string]struct {
		lists                  []string
		leases, want, rejected string
	}{
		"union":                       {[]string{"n1=1.0/24", "n1=1.0/24 n2=2.0/24"}, "", "n1=1.0/24 n2=2.0/24", ""},
		"the older decides":           {[]string{"n1=1.0/24", "n1=3.0/24 n2=2.0/24"}, "", "n1=1.0/24 n2=2.0/24", "b/n1"},
		"the older has the addresses": {[]string{"n2=2.0/24", "n1=2.0/23"}, "", "n2=2.0/24", "b/n1"},
		"overlap in one list":         {[]string{"n1=0.0/22 n2=2.0/24 n3=4.0/24"}, "", "n1=0.0/22 n3=4.0/24", "a/n2"},
		"invalid item":                {[]string{"n1=1.0/244 n2=2.0/24", "n1=1.0/24"}, "", "n1=1.0/24 n2=2.0/24", "a/n1"},
		"a lease keeps it":            {[]string{"n1=4.0/24 n2=2.0/24"}, "n1=1.7/24", "n1=1.0/24 n2=2.0/24", "a/n1"},
		"left out":                    {[]string{"n2=2.0/24"}, "n1=1.7/24", "n1=1.0/24 n2=2.0/24", ""},
		"the older can't move it":     {[]string{"n1=4.0/24", "n1=1.0/24"}, "n1=1.7/24", "n1=1.0/24", "a/n1"},
		"the older can't take it":     {[]string{"n1=2.0/24", "n2=2.0/24"}, "n2=2.7/24", "n2=2.0/24", "a/n1"},
		"growth":                      {[]string{"n1=2.0/23"}, "n1=2.7/24", "n1=2.0/23", ""},
		"growth moves the router":     {[]string{"n1=2.0/23"}, "n1=3.7/24,3.1", "n1=3.0/24", "a/n1"},
		"growth into leases":          {[]string{"n1=2.0/23 n2=3.0/24"}, "n1=2.7/24 n2=3.7/24", "n1=2.0/24 n2=3.0/24", "a/n1"},
		"shrinking":                   {[]string{"n1=1.0/25 n2=1.128/25"}, "n1=1.7/24,1.1 n1=1.8/25,1.1", "n1=1.0/24", "a/n1 a/n2"},
		"shrinking after renewals":    {[]string{"n1=1.0/25 n2=1.128/25"}, "n1=1.7/25,1.1", "n1=1.0/25 n2=1.128/25", ""},
		"wrong scope":                 {[]string{"n1=1.0/24 n2=2.0/24"}, "n1=2.8/24 n2=2.7/24", "n1=1.0/24 n2=2.0/24", ""},
		"wrong mask":                  {[]string{"n1=3.0/24 n2=2.0/24"}, "n1=3.7/23,3.1 n2=2.7/8", "n1=3.0/24 n2=2.0/24", ""},
		"wrong gateway":               {[]string{"n1=1.0/24"}, "n1=1.100/24,1.65", "n1=1.0/24", ""},
		"no mask":                     {[]string{"n1=4.0/24"}, "n1=1.100/32,1.1", "n1=1.0/25", "a/n1"},
	} {
		d := decide(test.lists, test.leases)
		var got, rejected []string
		for _, node := range slices.Sorted(maps.Keys(d.Subnets)) {
			got = append(got, node+"="+strings.TrimPrefix(d.Subnets[node].String(), "10.50."))
		}
		for item := range d.Rejected {
			rejected = append(rejected, item.NAD+"/"+item.Node)
		}
		slices.Sort(rejected)
		if strings.Join(got, " ") != test.want || strings.Join(rejected, " ") != test.rejected {
			t.Errorf("%s: got %q and the rejected items %q, want %q and %q", name, got, rejected, test.want, test.rejected)
		}
	}
}

func TestWhyNoNewPods(t *testing.T) {
	d := decide([]string{"n1=1.0/24", "n1=5.0/24 n2=2.0/24"}, "n3=3.7/24")
	for item, want := range map[ItemName]string{
		{"a", "n1"}: "",
		{"a", "n2"}: "",
		{"b", "n2"}: "",
		{"b", "n1"}: "nodeSubnets[n1] can't be 10.50.5.0/24, because the older NetworkAttachmentDefinition a gives that node 10.50.1.0/24",
		{"a", "n3"}: "node n3 has no subnet for new pods",
		{"a", "n4"}: "node n4 has no subnet for new pods",
	} {
		if got := d.WhyNoNewPods(item.NAD, item.Node); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%v: got %q, want %q", item, got, want)
		}
	}
}

func TestProblemsNameAFewItems(t *testing.T) {
	list := ""
	for i := range 50 {
		list += fmt.Sprintf(" n%d=x", i)
	}
	got := decide([]string{list}, "").Problems()["a"]["InvalidNetworkConfig"]
	if strings.Count(got, "Invalid value") != 3 || !strings.HasSuffix(got, "and 47 more") {
		t.Errorf("got %q", got)
	}
}
