// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"strings"
	"testing"
)

const entryWithStation = `{"ns/lan":{"mac_address":"02:00:00:00:00:01","admission":{"admitted":["02:00:00:00:00:0a"]},` +
	`"stations":[{"mac":"02:00:00:00:00:0a","state":"bound","address":"192.0.2.7/24","client_id":"01"}]}}`

func TestNodeKeepsAdmission(t *testing.T) {
	e, _, err := EntryIn(entryWithStation, "ns/lan")
	if err != nil {
		t.Fatal(err)
	}
	for admission, wantAdmitted := range map[*Admission]bool{nil: true, {}: false} {
		written, err := WithEntry(entryWithStation, "ns/lan", Entry{MAC: e.MAC, Stations: e.Stations, Admission: admission})
		if err != nil {
			t.Fatal(err)
		}
		read, _, err := EntryIn(written, "ns/lan")
		if err != nil || len(read.Stations) != 1 || read.Admission.Admits("02:00:00:00:00:0a") != wantAdmitted {
			t.Errorf("with the admission %v: got %s and the error %v", admission, written, err)
		}
	}
}

func TestInvalidStations(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{`"mac":"02:00:00:00:00:0a"`, `"mac":"02:00:00:00:00:01"`, "in the entry twice"},
		{`"mac":"02:00:00:00:00:0a"`, `"mac":"02:00:00:00:00:0A"`, "no station can have"},
		{`"mac":"02:00:00:00:00:0a"`, `"mac":"ff:ff:ff:ff:ff:ff"`, "no station can have"},
		{`"mac":"02:00:00:00:00:0a"`, `"mac":"00:00:5e:00:01:33"`, "no station can have"},
		{`"client_id":"01"`, `"client_id":"x"`, "no station can have"},
		{"bound", "lost", "invalid state"},
		{`"address":"192.0.2.7/24",`, "", "not an address"},
		{"192.0.2.7/24", "0.0.0.0/0", "not an address"},
		{"192.0.2.7/24", "2001:db8::1/64", "not an address"},
	} {
		_, _, err := EntryIn(strings.Replace(entryWithStation, c.old, c.new, 1), "ns/lan")
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}
