// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trunk

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseRejects(t *testing.T) {
	var many []string
	for i := range MaxVLANs + 1 {
		many = append(many, fmt.Sprintf(`"n%d"`, i))
	}
	for value, want := range map[string]string{
		`lan: dmz`:                                   "must be a JSON object",
		`{"lan": "dmz"}`:                             "must be a JSON object",
		`{"lan": [], "lan": ["dmz"]}`:                "one list",
		`{"lan": ["other/dmz/1"]}`:                   "NAMESPACE/NAME",
		`{"lan": ["../dmz"]}`:                        "NAMESPACE/NAME",
		`{"lan": ["/dmz"]}`:                          "NAMESPACE/NAME",
		`{"lan": ["dmz"], "wan": ["ns/dmz"]}`:        "listed twice",
		`{"lan": [` + strings.Join(many, ",") + `]}`: "at most 100",
	} {
		if _, err := Parse(map[string]string{Annotation: value}, "ns"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %v, want %q", value, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"nic1": ["dmz", "ns/db", "other/db"]}`)
	f.Fuzz(func(t *testing.T, value string) {
		vlans, _ := Parse(map[string]string{Annotation: value}, "ns")
		for _, v := range vlans {
			if !IsVLAN(v.Interface) || !isNamespace(v.Namespace) || strings.Count(v.NADKey, "/") != 1 || v.NIC == "nic1" && ParentOf(v.Interface) != "podbaffdcb099b" {
				t.Errorf("got %+v", v)
			}
		}
	})
}
