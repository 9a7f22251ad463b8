// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package manual

import "testing"

func TestComparison(t *testing.T) {
	for _, test := range []struct {
		a, b string
		same bool
	}{
		{"web   0a:58:11:22:33:44 10.1.192.7/24  59m58s", "web 02:00:aa:bb:cc:dd\n 10.1.192.150/24 1h0m0s", true},
		{"fd00:1::5/64, fe80::1: in 1.5ms", "fd00:1::858:aff:fe01:2/64, fe80::12:34:56:78: in 900µs", true},
		{"virt-launcher-db-x2b4z at 2026-01-02T03:04:05Z", "virt-launcher-db-2456d at 2027-11-12T13:14:15+01:00", true},
		{"3 frames (first seen 31s ago)\n[...]\n", "14 frames", true},
		{"virt-launcher-db-x2b4z", "virt-launcher-web-x2b4z", false},
		{"10.1.192.7/24 bound", "10.1.192.7/24 lost", false},
		{"10.1.192.7/24", "-", false},
		{"10.1.192.7", "fd00::7", false},
		{"VLAN 310", "VLAN 311", false},
	} {
		varies := []string{`\d+ frames`}
		a := withoutVarying(test.a, varies)
		b := withoutVarying(test.b, varies)
		if (a == b) != test.same {
			t.Errorf("got %q and %q, want them to be the same: %v", a, b, test.same)
		}
	}
}

func TestExcerpt(t *testing.T) {
	got := excerpt("pod\n  ok a\n  ok b\n     more\n  ok c\n\nOUTAGE\n  why\n", []string{"ok b", "^OUTAGE$"})
	if want := "[...]\n  ok b\n     more\n[...]\nOUTAGE\n  why\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUpdate(t *testing.T) {
	const before = "```console\n$ a\n1\n```\n  ```console\n  $ a -b\n  $ a\n"
	const after = "  $ c\n  ```\n"
	found, err := Output{Command: "a", Skip: 1}.find(before + "  old\n" + after)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := found.pageWith("new \n\nend"), before+"  new\n\n  end\n"+after; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := (Output{Command: "a", Skip: 2}).find(before + after); err == nil {
		t.Error("found a command that the page lacks")
	}
}
