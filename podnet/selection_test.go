// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFindRequest(t *testing.T) {
	mac, err := ParseMAC("02:00:00:00:00:07")
	if err != nil {
		t.Fatal(err)
	}
	const twice = `[{"name":"lan"},{"name":"other"},{"name":"lan","namespace":"ns","mac":"02:00:00:00:00:07","default-route":["10.0.0.1"]}]`
	for _, test := range []struct {
		name, annotation, ifname string
		want                     Request
	}{
		{"nothing selected", "", "net1", Request{NADKey: "ns/lan"}},
		{"another selected", "ns/other", "net1", Request{NADKey: "ns/lan"}},
		{"comma list", "other, lan", "net2", Request{NADKey: "ns/lan"}},
		{"comma list with interface", "ns/lan@eth5", "eth5", Request{NADKey: "ns/lan"}},
		{"with the spaces that Multus allows", "lan, ns / lan @ eth5", "eth5", Request{NADKey: "ns/lan/1"}},
		{"by position", twice, "net1", Request{NADKey: "ns/lan"}},
		{"the second one", twice, "net3", Request{NADKey: "ns/lan/1", MAC: mac, DefaultRoute: true}},
		{"after Multus' defaultNetworks", `[{"name":"lan","mac":"02:00:00:00:00:07"}]`, "net2", Request{NADKey: "ns/lan", MAC: mac}},
		{"after defaultNetworks, at the position of another NAD", "lan, other", "net2", Request{NADKey: "ns/lan"}},
		{"after defaultNetworks, beside one with an interface", "lan@eth5, lan", "net12", Request{NADKey: "ns/lan/1"}},
		{"by interface before position", "lan@net2,lan@net1", "net1", Request{NADKey: "ns/lan/1"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			selections, err := ParseSelections(test.annotation, "ns")
			if err != nil {
				t.Fatal(err)
			}
			got, err := FindRequest(selections, "ns/lan", test.ifname)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestSelectionsRefused(t *testing.T) {
	for _, test := range []struct{ annotation, want string }{
		{`[{"name":"lan"`, "not a JSON list"},
		{`[{"namespace":"ns"}]`, "field name"},
		{"lan,,", "field name"},
		{"a/b/c", "field name"},
		{`[{"name":"lan","mac":"zz"}]`, "field mac"},
		{`[{"name":"lan","mac":"ff:ff:ff:ff:ff:ff"}]`, "field mac"},
		{`[{"name":"lan","default-route":["x"]}]`, "field default-route"},
		{`[{"name":"lan","interface":"eth7"}]`, `no element attaches ns/lan as interface "net1"`},
	} {
		selections, err := ParseSelections(test.annotation, "ns")
		if err == nil {
			_, err = FindRequest(selections, "ns/lan", "net1")
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got error %v, want one with %q", test.annotation, err, test.want)
		}
	}
}

func TestInterfaceWithoutElement(t *testing.T) {
	for _, test := range []struct{ annotation, ifname, want string }{
		{"lan, lan", "net3", `several elements could attach ns/lan as interface "net3"`},
		{"lan, other, lan", "net4", `set the field "interface"`},
		{"other, lan", "net1", "no element attaches"},
		{"lan@lan1", "net1", "defaultNetworks, remove it"},
		{"lan", "net02", "no element attaches"},
		{"lan", "eth2", "no element attaches"},
		{"lan", "2", "no element attaches"},
	} {
		selections, err := ParseSelections(test.annotation, "ns")
		if err == nil {
			_, err = FindRequest(selections, "ns/lan", test.ifname)
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s as %s: got error %v, want one with %q", test.annotation, test.ifname, err, test.want)
		}
	}
}

// FuzzSelections checks that a selection is either refused or complete, whatever a pod's owner writes.
func FuzzSelections(f *testing.F) {
	f.Add("lan, other/lan@net7", "net1")
	f.Add(`[{"name":"lan","mac":"02:00:00:00:00:01","default-route":["10.0.0.1"]},{"name":"lan","interface":"eth5"}]`, "eth5")
	f.Add(`[{"name":"a/b"},null]`, "net2")
	f.Fuzz(func(t *testing.T, value, ifname string) {
		selections, err := ParseSelections(value, "ns")
		if err != nil {
			return
		}
		for i, s := range selections {
			if s.Namespace == "" || s.Name == "" {
				t.Fatalf("element %d of %q: %+v", i, value, s)
			}
			r, err := FindRequest(selections, s.Namespace+"/"+s.Name, ifname)
			if err != nil {
				continue
			}
			if !strings.HasPrefix(r.NADKey, s.Namespace+"/"+s.Name) || r.MAC != nil && len(r.MAC) != 6 {
				t.Errorf("%q asks for %+v", value, r)
			}
		}
	})
}
