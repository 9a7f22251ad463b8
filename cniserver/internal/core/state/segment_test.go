// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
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

func taggedAttachment(index string, vlan int) Attachment {
	return Attachment{ContainerID: "c", IfName: "0123456789a-t" + index, OnNetwork: OnNetwork{NADKey: "ns/vlan" + index, VLAN: vlan}}
}

func TestGuestKeepsTagThroughEdits(t *testing.T) {
	a := taggedAttachment("00", 10)
	for _, vlan := range []int{11, 0, 10, 12} {
		a = a.WithUplink(uplink.Settings{PhysicalNetwork: "physnet", VLAN: vlan})
		if a.GuestTag() != 10 || a.UplinkAtAdd().VLAN != 10 || a.Segment().VLAN != vlan {
			t.Errorf("after the edit to VLAN %d, the record has %+v", vlan, a.OnNetwork)
		}
	}
}

func TestKeptTagIsExclusive(t *testing.T) {
	s, err := Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	edited := taggedAttachment("00", 10).WithUplink(uplink.Settings{VLAN: 11})
	if err := s.Put(edited.Key(), edited); err != nil {
		t.Fatal(err)
	}
	_, err = s.Create(&Add{Attachment: taggedAttachment("01", 10)})
	if err == nil || !strings.Contains(err.Error(), "tag 10 for both ns/vlan01 and ns/vlan00") {
		t.Errorf("got %v", err)
	}
}

func TestUndoneEditIsRemembered(t *testing.T) {
	a := taggedAttachment("00", 10)
	first := a.Uplink()
	untagged := uplink.Settings{PhysicalNetwork: first.PhysicalNetwork}
	a = a.WithUplink(untagged).WithUplink(first)
	if !a.HasFollowedEdit() || a.MovedFrom == nil || *a.MovedFrom != untagged {
		t.Errorf("the attachment has moved from %v, want %v", a.MovedFrom, untagged)
	}
}
