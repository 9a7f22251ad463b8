// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

func slotMACs(n int) (macs []string) {
	for i := range n {
		macs = append(macs, fmt.Sprintf("0a:00:00:00:%02x:%02x", i/256, i%256))
	}
	return macs
}

func TestAssignSlots(t *testing.T) {
	for ports, want := range map[int]int{0: 4, 1: 4, 3: 4, 4: 4, 5: 8, 8: 8, 9: 16, 1000: 1024} {
		macs := slotMACs(ports)
		slots := assignMACsToACLSlots(macs)
		if len(slots) != want {
			t.Errorf("%d ports have %d slots, want %d", ports, len(slots), want)
		}
		taken := slices.DeleteFunc(slices.Sorted(slices.Values(slots)), func(mac string) bool { return mac == "" })
		if !slices.Equal(taken, macs) {
			t.Errorf("%d ports have the slots %q", ports, slots)
		}
	}
}

// TestFewSlotsMove checks that the cost of a port that opens or closes doesn't grow with the number of open ones.
func TestFewSlotsMove(t *testing.T) {
	macs := slotMACs(900)
	all := assignMACsToACLSlots(macs)
	changed := 0
	for i := range macs {
		for number, mac := range assignMACsToACLSlots(slices.Delete(slices.Clone(macs), i, i+1)) {
			if mac != all[number] {
				changed++
			}
		}
	}
	if changed > 5*len(macs) {
		t.Errorf("%d ports change %d slots", len(macs), changed)
	}
}

// TestReplySlotHasGrantedSources checks that an open port keeps the connections of its virtual IPs and routed prefixes.
func TestReplySlotHasGrantedSources(t *testing.T) {
	const mac = "0a:00:00:00:00:01"
	port := nbdb.Port{Addresses: []string{mac + " 192.0.2.1"}, PortSecurity: []string{mac + " 0.0.0.0/0 192.0.2.9 198.51.100.0/24"}}
	summary := nbrows.Summarize(rowgroup.Key{Kind: rowgroup.KindPort}, nbdb.Rows{Ports: []nbdb.Port{port}})
	got := fmt.Sprint(parseSources(replySlotMembership("net", summary).Element))
	if want := "[192.0.2.1/32 192.0.2.9/32 198.51.100.0/24]"; got != want {
		t.Errorf("the tracked sources are %s, want %s", got, want)
	}
}
