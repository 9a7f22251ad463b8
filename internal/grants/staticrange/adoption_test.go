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

func TestAdoptable(t *testing.T) {
	ranges, err := rangesIn(`
- {range: 192.0.2.0-192.0.2.21, subnet: 192.0.2.0/24, gateway: 192.0.2.1, namespaces: [a, b], adopt: true}
- {range: 192.0.2.30-192.0.2.39, subnet: 192.0.2.0/24, namespaces: [a], adopt: true, addressesPerNIC: 3, keepFor: 2d}
- {range: 192.0.2.39-192.0.2.49, subnet: 192.0.2.0/24, namespaces: [a, c], adopt: false, keepFor: 1h}
- {range: 192.0.2.50-192.0.2.59, subnet: 192.0.2.0/24, namespaces: [a, b], adopt: true, addressesPerNamespace: 7, keepFor: 90s}
- {range: "2001:db8::/96", subnet: "2001:db8::/64", namespaces: [b], adopt: true}`)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ namespace, addr, want string }{
		{"b", "192.0.2.2", "1 per NIC, 10 per namespace, 720h0m0s"},
		{"a", "192.0.2.39", "3 per NIC, 5 per namespace, 48h0m0s"},
		{"a", "192.0.2.50", "1 per NIC, 7 per namespace, 1m30s"},
		{"b", "2001:db8::10", "1 per NIC, 1073741824 per namespace"},
		{"a", "192.0.2.1", "192.0.2.1 is the gateway's address"},
		{"a", "192.0.2.40", "192.0.2.40 is in no range from which namespace a may adopt"},
		{"c", "192.0.2.39", "192.0.2.39 is in no range from which namespace c may adopt"},
	} {
		r, err := ranges.Adoptable(c.namespace, netip.MustParseAddr(c.addr))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%d per NIC, %d per namespace, %v", r.Adoption.PerNIC, ranges.NamespaceLimit(r), r.Adoption.KeepFor)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s adopts %s: got %s, want %s", c.namespace, c.addr, got, c.want)
		}
		_, offered := (&podnet.Adoption{Ranges: ranges.OpenTo(c.namespace)}).RangeOf(netip.MustParseAddr(c.addr))
		if outside := strings.Contains(c.want, "no range"); offered == outside {
			t.Errorf("%s is offered to %s: %v", c.addr, c.namespace, offered)
		}
	}
	if !ranges.AnyOpen() || ranges[2:3].AnyOpen() {
		t.Error("AnyOpen doesn't follow the field adopt")
	}
}

func TestAdoptionMistakes(t *testing.T) {
	for field, want := range map[string]string{
		`adopt: "yes"`:             `adopt: invalid value "yes": must be true or false`,
		"addressesPerNIC: 0":       "addressesPerNIC: invalid value 0: must be from 1 to 8",
		"addressesPerNIC: 9":       "addressesPerNIC: invalid value 9",
		"addressesPerNIC: 1.5":     "addressesPerNIC: invalid value 1.5: must be a whole number",
		"addressesPerNamespace: 0": "addressesPerNamespace: invalid value 0",
		"keepFor: 30":              "keepFor: invalid value 30: must be a string with a unit, such as 30d",
		"keepFor: -1h":             `keepFor: invalid value "-1h"`,
		"keepFor: 65535d":          `keepFor: invalid value "65535d"`,
		"keepFor: forever":         "must be a time such as 30d",
	} {
		_, err := rangesIn("[{range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [a], " + field + "}]")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", field, err, want)
		}
	}
}
