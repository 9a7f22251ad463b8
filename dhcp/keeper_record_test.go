// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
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

// breakDisk puts a file in place of the Keeper's directory, so that every write there fails until mendDisk.
func (s *stage) breakDisk() {
	if err := errors.Join(os.Rename(s.dir, s.dir+".away"), os.WriteFile(s.dir, nil, 0o600)); err != nil {
		s.t.Error(err)
	}
}

func (s *stage) mendDisk() {
	if err := errors.Join(os.Remove(s.dir), os.Rename(s.dir+".away", s.dir)); err != nil {
		s.t.Error(err)
	}
}

// noteUnwritten restarts the Keeper with an OnUnwritten whose calls the stage notes.
func (s *stage) noteUnwritten() {
	s.stop()
	s.cfg.OnUnwritten = func(_ context.Context, key string, lease Lease, err error) {
		if err == nil {
			s.t.Error("OnUnwritten without an error")
		}
		_ = s.note(fmt.Sprintf("%s: %v unwritten", key, lease.Addr.Addr()))
	}
	s.start()
}

// TestDiskFull: while the disk is full, the Keeper works as always, and sends no more messages
// than usual. When the disk has room again, the Keeper writes down the state that it has reached.
func TestDiskFull(t *testing.T) {
	for name, test := range map[string]struct {
		server func(sent) [][]byte
		// change runs when the disk is already full.
		change func(s *stage) error
		frames [2]int // fewest and most messages in a day
		lost   bool   // at the end of the day
	}{
		"renews":          {server: func(f sent) [][]byte { return honest(f) }, frames: [2]int{45, 50}},
		"expires":         {server: silent, frames: [2]int{1000, 5000}, lost: true},
		"refused, always": {server: nak, frames: [2]int{24 * 360, 24 * 360 * 3}, lost: true},
		"refused once":    {server: replace, frames: [2]int{45, 55}},
		"callbacks fail": {server: func(f sent) [][]byte { return honest(f) }, frames: [2]int{45, 50}, change: func(s *stage) error {
			s.set(func() { s.refuse = errors.New("API is down") })
			return nil
		}},
		"given back":        {server: silent, frames: [2]int{1, 1}, lost: true, change: func(s *stage) error { return s.k.Release(s.t.Context(), "a") }},
		"can't be given":    {server: silent, frames: [2]int{0, 0}, lost: true, change: releaseGone},
		"forgotten":         {server: silent, frames: [2]int{0, 0}, lost: true, change: func(s *stage) error { return s.k.Forget(s.t.Context(), "a") }},
		"interface is gone": {server: silent, frames: [2]int{0, 0}, lost: true, change: func(s *stage) error { s.set(func() { s.currentNetns = "" }); return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lease := s.acquire("a")
				s.took()
				s.breakDisk()
				n := 0
				s.serve(func(f sent) [][]byte {
					if n++; n > 2*test.frames[1] {
						time.Sleep(time.Hour) // otherwise a busy loop would never end
					}
					return test.server(f)
				})
				if test.change != nil {
					if err := test.change(s); err != nil {
						t.Error(err)
					}
				}
				s.until(lease.Acquired.Add(24 * time.Hour))
				if n := len(s.took()); n < test.frames[0] || n > test.frames[1] {
					t.Errorf("%d messages in a day, want %v", n, test.frames)
				}
				if n := len(s.heard()); n > 24*60*2 {
					t.Errorf("told %d times in a day", n)
				}
				s.mendDisk()
				s.serve(silent)
				s.until(time.Now().Add(time.Minute))
				if n := s.k.records.Unwritten(); n != 0 {
					t.Errorf("%d records are in memory alone", n)
				}
				before, _ := s.k.records.Get("a")
				s.stop()
				s.start()
				after, _ := s.k.records.Get("a")
				if diff := cmp.Diff(before.State, after.State); diff != "" {
					t.Errorf("state (-memory +disk):\n%s", diff)
				}
				if lease, ok := s.k.Lease("a"); ok == test.lost || ok && !lease.Acquired.Equal(before.Lease.Acquired) {
					t.Errorf("after a restart: %v, %v", lease, ok)
				}
			})
		})
	}
}

// releaseGone releases the lease of an interface that is gone. The RELEASE must stay pending.
func releaseGone(s *stage) error {
	s.set(func() { s.currentNetns = "" })
	if err := s.k.Release(s.t.Context(), "a"); !errors.Is(err, ErrPending) {
		return fmt.Errorf("released: %w", err)
	}
	return nil
}

// TestDiskFullAcquire: if an offer can't be written down, Acquire fails, sends no REQUEST, and leaves nothing behind.
func TestDiskFullAcquire(t *testing.T) {
	onStage(t, func(s *stage) {
		s.noteUnwritten()
		s.breakDisk()
		if _, err := s.k.Acquire(s.t.Context(), "a", client()); err == nil || !strings.Contains(err.Error(), "select the offer of 192.0.2.77/24: record a: ") {
			t.Errorf("error %v", err)
		}
		s.until(time.Now().Add(24 * time.Hour))
		if diff := cmp.Diff([]string{"discover"}, append(s.took(), s.heard()...)); diff != "" {
			t.Errorf("sent and told (-want +got):\n%s", diff)
		}
		if kept, pending := s.k.Keys(); len(kept)+len(pending)+s.k.records.Unwritten() != 0 {
			t.Errorf("left: %v, %v, %d unwritten", kept, pending, s.k.records.Unwritten())
		}
		s.mendDisk()
		s.acquire("a")
	})
}

// TestDiskFillsUp: if the disk fills up after the offer was written down, the client still gets the lease.
// OnUnwritten reports once that the lease is in memory alone, and once more if that happens again later.
func TestDiskFillsUp(t *testing.T) {
	onStage(t, func(s *stage) {
		s.noteUnwritten()
		s.serve(func(f sent) [][]byte {
			if f.dhcp.MessageType() == dhcpv4.MessageTypeRequest && f.dhcp.ClientIPAddr.IsUnspecified() {
				s.breakDisk()
			}
			return honest(f)
		})
		lease := s.acquire("a")
		unwritten := func(want int) {
			t.Helper()
			n := 0
			for _, told := range s.heard() {
				if told == "a: 192.0.2.77 unwritten" {
					n++
				}
			}
			if n != want {
				t.Errorf("told %d times that the lease is unwritten, want %d", n, want)
			}
		}
		s.settle()
		unwritten(1)
		if n := s.k.records.Unwritten(); n != 1 {
			t.Errorf("%d records are in memory alone", n)
		}
		s.until(lease.Acquired.Add(24 * time.Hour))
		unwritten(0)
		s.mendDisk()
		s.until(time.Now().Add(2 * time.Hour))
		unwritten(0)
		s.breakDisk()
		s.until(time.Now().Add(24 * time.Hour))
		unwritten(1)
		s.mendDisk()
		want, _ := s.k.Lease("a")
		s.restart()
		if got, _ := s.k.Lease("a"); !want.Acquired.Equal(got.Acquired) {
			t.Errorf("lease %v on disk at the end, want %v", got, want)
		}
		if sent := s.took(); slices.ContainsFunc(sent[2:], func(k string) bool { return k != "renew" }) {
			t.Errorf("sent %v", sent)
		}
	})
}

// TestRestartWithOutdatedRecord: the disk was full until the recorded lease had ended. The servers decide whether the address stays.
func TestRestartWithOutdatedRecord(t *testing.T) {
	for name, test := range map[string]struct {
		server func(sent) [][]byte
		want   []string
		isLost bool
	}{
		"renewed": {func(f sent) [][]byte { return honest(f) }, []string{"rebind"}, false},
		"refused": {nak, []string{"rebind", "discover 192.0.2.77"}, true},
		"silent":  {silent, []string{"rebind", "rebind", "discover 192.0.2.77"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lease := s.acquire("a")
				s.breakDisk()
				s.until(lease.Expires.Add(10 * time.Minute))
				s.stop()
				s.mendDisk()
				s.took()
				s.heard()
				s.serve(test.server)
				s.start()
				if _, ok := s.k.Lease("a"); !ok && name != "refused" {
					t.Error("the lease has ended before a server could answer")
				}
				s.until(time.Now().Add(5 * time.Second))
				if got := s.took(); !slices.Equal(got[:min(len(got), len(test.want))], test.want) {
					t.Errorf("sent %v, want first %v", got, test.want)
				}
				_, ok := s.k.Lease("a")
				if told := s.heard(); slices.Contains(told, "a: 192.0.2.77 lost") != test.isLost || ok == test.isLost {
					t.Errorf("told %v, has a lease: %v", told, ok)
				}
			})
		})
	}
}
