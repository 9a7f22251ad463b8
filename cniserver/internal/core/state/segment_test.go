// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"testing"
)

func TestSegmentOfRecord(t *testing.T) {
	for _, test := range []struct {
		record, label string
		want          Segment
	}{
		{`{"network":"lan","physical_network":"physnet","vlan":7}`, "physnet", Segment{PhysicalNetwork: "physnet", VLAN: 7}},
		{`{"network":"blue","topology":"layer2","physical_network":"physnet","vlan":7}`, "topology:layer2", Segment{Overlay: "blue"}},
	} {
		var a Attachment
		if err := json.Unmarshal([]byte(test.record), &a); err != nil {
			t.Fatal(err)
		}
		if got := a.Segment(); got != test.want || got.Label() != test.label {
			t.Errorf("%s: got %#v with label %q", test.record, got, got.Label())
		}
	}
}
