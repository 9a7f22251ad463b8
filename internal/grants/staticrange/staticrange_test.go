// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const valid = `
- {range: 192.0.2.0/27, subnet: 192.0.2.0/24, gateway: 192.0.2.1, dns: [192.0.2.53], namespaces: [a]}
- {range: 192.0.2.30 - 192.0.2.255, subnet: 192.0.2.1/24, namespaces: [a, b]}
- {range: "2001:db8::10", subnet: "2001:db8::/64", namespaces: [b]}`

func rangesIn(text string) (Ranges, error) {
	items, _ := ParseAnnotation(text)
	return Merge(items).Ranges, Mistakes(items)
}

func rulesIn(text string) (Appliances, error) {
	items, _ := ParseAnnotation(text)
	return Merge(items).Appliances, Mistakes(items)
}

func TestVoidRangeIsClosed(t *testing.T) {
	for item, want := range map[string]string{
		"range: 192.0.2.200, subnet: 192.0.2.0/24, namespace: [b]":  "[192.0.2.100-192.0.2.150 192.0.2.200]",
		"range: 192.0.2.200, subnet: 192.0.3.0/24, namespaces: [b]": "[192.0.2.100-192.0.2.150]",
		"range: 192.0.2.100, subnet: 192.0.0.0/16, namespaces: [b]": "[192.0.2.100-192.0.2.150]",
		"range: 192.0.2.10, subnet: 192.0.2.0/25, namespace: [b]":   "[192.0.2.100-192.0.2.150]", // 127 would be a broadcast address
	} {
		ranges, err := rangesIn("[{range: 192.0.2.100-192.0.2.150, subnet: 192.0.2.0/24, namespaces: [a]}, {adopt: true, " + item + "}]")
		if fmt.Sprint(ranges) != want || err == nil || ranges.AnyOpen() {
			t.Errorf("%s: got %v and the error %v, want the closed ranges %s", item, ranges, err, want)
		}
	}
}

func TestGrant(t *testing.T) {
	ranges, err := rangesIn(valid)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ namespace, addr, want string }{
		{"a", "192.0.2.2", "&{192.0.2.0/24 192.0.2.1 [192.0.2.53] <nil>} <nil>"},
		{"b", "192.0.2.30", "&{192.0.2.0/24 invalid IP [] <nil>} <nil>"},
		{"b", "2001:db8::10", "&{invalid Prefix invalid IP [] <nil>} <nil>"},
		{"b", "192.0.2.29", "outside the static ranges of namespace b: 192.0.2.30-192.0.2.255, 2001:db8::10"},
		{"a", "2001:db8::10", "outside the static ranges of namespace a"},
		{"c", "192.0.2.30", "namespace c may not use 192.0.2.30"},
		{"a", "192.0.2.0", "is the address of the subnet"},
		{"a", "192.0.2.1", "is the gateway's address"},
		{"b", "192.0.2.1", "is the gateway's address"},
		{"a", "192.0.2.255", "is the broadcast address"},
	} {
		grant, err := ranges.Grant(c.namespace, &podnet.Static{Addrs: []netip.Addr{netip.MustParseAddr(c.addr)}})
		if got := fmt.Sprint(grant, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%s asks for %s: got %s, want %s", c.namespace, c.addr, got, c.want)
		}
	}
}

func TestMistakes(t *testing.T) {
	const good = "[{network: lan, range: 192.0.2.10-192.0.2.49, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [a]}]"
	if items, err := ParseFlag(good); Mistakes(items) != nil || len(items) != 1 || items[0].Network != "lan" {
		t.Fatal(items, err)
	}
	for _, c := range []struct{ right, wrong, want string }{
		{good, "192.0.2.10-192.0.2.49", "must be a list of objects"},
		{"network: lan, ", "", `[0].network: invalid value ""`},
		{"lan", "default/lan", `[0].network: invalid value "default/lan"`},
		{"namespaces", "namespace", `"namespace": unknown field (did you mean "namespaces"?)`},
		{"gateway", "router", `"router": unknown field (known: addressesPerNIC, addressesPerNamespace, adopt, dns, gateway`},
		{"[a]", "a", `namespaces: invalid value "a": must be a list`},
		{"[a]", "[]", "namespaces: must list"},
		{"[a]", `["*"]`, `namespaces: invalid value "*"`},
		{"192.0.2.49", "49", `range: invalid value "192.0.2.10-49"`},
		{"192.0.2.49", "192.0.2.9", "from a lower to a higher"},
		{"192.0.2.10-192.0.2.49", "192.0.2.10/24", "write 192.0.2.10 for one address"},
		{"[a]}]", "[a]}]\n---\n[]", `remove "---"`},
		{"[a]}]", "[a]}, {network: lan, range: 192.0.2.21, subnet: 192.0.0.0/16, namespaces: [b]}]", "overlaps 192.0.2.10-192.0.2.49, which has another subnet"},
		{"192.0.2.10-192.0.2.49", `"2001:db8::/64"`, "must be within a /96"},
		{"192.0.2.49", "192.0.3.1", `subnet: invalid value "192.0.2.0/24": must contain`},
		{"0/24", "0", `subnet: invalid value "192.0.2.0"`},
		{"gateway: 192.0.2.1", "gateway: 192.0.3.1", `gateway: invalid value "192.0.3.1"`},
		{"gateway: 192.0.2.1", "dns: [ns1]", `dns: invalid value "ns1"`},
		{"gateway", "subnet", `key "subnet" already set`},
	} {
		text := strings.Replace(good, c.right, c.wrong, 1)
		items, _ := ParseFlag(text)
		if err := Mistakes(items); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", text, err, c.want)
		}
	}
}

// FuzzParse checks that the prefixes of each range that is accepted are exactly that range.
func FuzzParse(f *testing.F) {
	f.Add(valid)
	f.Add("[{range: 192.0.2.10-192.0.2.49, subnet: 0.0.0.0/0, namespaces: [a]}]")
	f.Fuzz(func(t *testing.T, text string) {
		ranges, _ := rangesIn(text)
		for _, r := range ranges {
			next := r.First
			for _, p := range r.Prefixes() {
				if p.Masked().Addr() != next {
					t.Fatalf("%s: %s doesn't begin at %s", r, p, next)
				}
				next = addrspan.LastOf(p).Next()
			}
			if next != r.Last.Next() {
				t.Fatalf("%s: the prefixes end before %s", r, next)
			}
		}
	})
}
