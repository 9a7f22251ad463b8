// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package spelling

import "testing"

func TestNearest(t *testing.T) {
	candidates := []string{"mtu", "name", "vlanID", "physicalNetworkName", "request", "requests"}
	for word, want := range map[string]string{
		"vlan":               "vlanID",
		"VLAN_id":            "vlanID",
		"valnID":             "vlanID",
		"mut":                "mtu",
		"names":              "name",
		"physicalNetwork":    "physicalNetworkName",
		"phisicalNetwrkName": "physicalNetworkName",
		"requestss":          "requests",
		"mac":                "",
		"note":               "",
		"namespace":          "",
		"phys":               "",
		"":                   "",
	} {
		if got, ok := Nearest(word, candidates); got != want || ok != (want != "") {
			t.Errorf("Nearest(%q) = %q, %v, want %q", word, got, ok, want)
		}
	}
}
