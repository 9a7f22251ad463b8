// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// TestKeeperAsksForNothing: a client that requests no options sends no option 55, even after a restart of the Keeper.
func TestKeeperAsksForNothing(t *testing.T) {
	onStage(t, func(s *stage) {
		c := client()
		c.Config.Request = []uint8{}
		lease, err := s.k.Acquire(s.t.Context(), "a", c)
		if err != nil {
			s.t.Fatal(err)
		}
		s.restart()
		s.until(lease.Renew.Add(time.Minute))
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, f := range s.sent {
			if f.dhcp != nil && f.dhcp.Options.Has(dhcpv4.OptionParameterRequestList) {
				s.t.Errorf("%s with option 55", f.kind())
			}
		}
		if len(s.sent) < 3 {
			s.t.Errorf("%d frames", len(s.sent))
		}
	})
}

// TestKeeperRemembers: after a restart, the Keeper still sends the options that the caller
// has set, both to renew a lease and to get a new one. It still probes a new address.
func TestKeeperRemembers(t *testing.T) {
	onStage(t, func(s *stage) {
		c := client()
		c.Config.ClientID = []byte("\x00box/net/net1")
		c.Config.Options = map[uint8][]byte{60: []byte("vendor"), 77: []byte("\x04user"), 224: {0, 0xff}}
		c.Config.Request = []uint8{1, 3, 51}
		c.Config.Probe = true
		lease, err := s.k.Acquire(s.t.Context(), "a", c)
		if err != nil {
			s.t.Fatal(err)
		}
		s.restart()
		s.took()
		want := dhcpv4.Options{
			53: {3}, 57: {0x05, 0x78}, 55: c.Config.Request, 61: c.Config.ClientID, 12: []byte(c.Config.HostName),
			60: c.Config.Options[60], 77: c.Config.Options[77], 224: c.Config.Options[224],
		}
		said := func(kind string) {
			s.t.Helper()
			s.mu.Lock()
			defer s.mu.Unlock()
			i := slices.IndexFunc(s.sent, func(f timed) bool { return f.dhcp != nil && f.kind() == kind })
			if i < 0 {
				s.t.Fatalf("no %s", kind)
			}
			if diff := cmp.Diff(want, s.sent[i].dhcp.Options); diff != "" {
				s.t.Errorf("options of %s (-want +got):\n%s", kind, diff)
			}
		}
		s.until(lease.Renew.Add(time.Minute))
		said("renew")

		renewed, _ := s.k.Lease("a")
		s.serve(silent)
		s.until(renewed.Expires)
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.until(renewed.Expires.Add(time.Minute))
		want[53], want[50] = []byte{1}, leasedIP.AsSlice()
		said("discover 192.0.2.77")
		s.mu.Lock()
		defer s.mu.Unlock()
		asked := 0
		for _, f := range s.sent {
			// A probe is an ARP request from the address 0.0.0.0 (RFC 5227, 1.1).
			if f.dhcp == nil && bytes.Equal(f.frame[28:32], []byte{0, 0, 0, 0}) && bytes.Equal(f.frame[38:42], leasedIP.AsSlice()) {
				asked++
			}
		}
		if asked != neigh.NewLease4.Tries {
			s.t.Errorf("asked %d times who uses the address, want %d", asked, neigh.NewLease4.Tries)
		}
	})
}

// FuzzRecord: whatever JSON a record's file contains, the Keeper refuses it or can work with it.
func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"state":"bound","client":{"place":"4:1","ifname":"net1","hardware_addr":"020000000001","client_id":"01020000000001","request":"0103"},"lease":{"addr":"10.0.0.5/24","server":"10.0.0.1"}}`))
	f.Add([]byte(`{"state":"lost","client":{"place":"4:1","ifname":"net1","hardware_addr":"020000000001"}}`))
	f.Add([]byte(`{"state":"releasing","client":{},"lease":null}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var r leaseRecord
		if json.Unmarshal(data, &r) != nil {
			return
		}
		if len(r.Client.HardwareAddr) != 6 || r.Lease == nil && r.State != lost {
			t.Fatalf("accepted %s", data)
		}
		nextJob(time.Unix(1_800_000_000, 0), r, retryState{}, 0)
		if _, err := json.Marshal(r); err != nil {
			t.Errorf("%s can't be written again: %v", data, err)
		}
	})
}
