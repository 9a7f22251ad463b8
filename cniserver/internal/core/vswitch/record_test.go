// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// TestNoted checks that a record from external_ids is refused if it is broken or another attachment's.
func TestNoted(t *testing.T) {
	ids := func(record string) map[string]string {
		return map[string]string{idSandbox: "c1", idIfName: "net1", "record": record}
	}
	for record, want := range map[string]string{
		`{"state":"adding","container_id":"c1","ifname":"net1","sequence":7,"watched":{"unused":{"addr":"192.0.2.1/24","hardware_addr":"02:00:00:00:00:01"}}}`: "",
		`{"state":"adding","container_id":"c2","ifname":"net1"}`: "belongs to attachment c2:net1",
		`{}`:  "belongs to attachment :",
		`{"s`: "external_ids:record: unexpected end",
	} {
		a, err := recordFromExternalIDs(ids(record), "record")
		switch {
		case (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%s: got error %v, want %q", record, err, want)
		case err == nil && (a.State != state.Live || !a.Reported || a.Sequence != 7 || a.Watched.Unused != (*dhcp.Lease)(nil)):
			t.Errorf("%s: got %+v", record, a)
		}
	}
}

func FuzzNoted(f *testing.F) {
	f.Add(`{"state":"adding","container_id":"c1","ifname":"net1","vm":"v","mac":"02:00:00:00:00:01","watched":{"unused":{"addr":"192.0.2.1/24","hardware_addr":"02:00:00:00:00:01"}}}`)
	f.Add(`{"container_id":"c1","ifname":"net1","mac":"x","ipam":{"provide":[{"option":"61","hex":"0g"}]},"device":{},"external":{}}`)
	f.Fuzz(func(t *testing.T, record string) {
		a, err := recordFromExternalIDs(map[string]string{idSandbox: "c1", idIfName: "net1", "record": record}, "record")
		if err != nil {
			return
		}
		if a.Key() != "c1:net1" || a.State != state.Live {
			t.Errorf("%s is taken for %+v", record, a)
		}
		// What uses the record must not panic.
		_, _ = podapi.EntryWithoutLease(a, ""), portExternalIDs(a)
		_, _ = a.MayLearnAddress(), a.Replaces(a)
	})
}

func TestRecordFromExternalIDsIsMigrated(t *testing.T) {
	const record = `{"container_id":"c1","ifname":"net1","watched":{"allow_dhcp_server":true}}`
	a, err := recordFromExternalIDs(map[string]string{idSandbox: "c1", idIfName: "net1", "record": record}, "record")
	if err != nil || !a.AllowsDHCPServer() {
		t.Errorf("a guest of format 3 may be a DHCP server: %t, %v; want true", a.AllowsDHCPServer(), err)
	}
}
