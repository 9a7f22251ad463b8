// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func relayedClient() Client {
	c := client()
	c.Config.OVNRelay = true
	return c
}

// throughOVNRelay passes to a server what OVN relays (build_lswitch_dhcp_relay_flows in northd.c), and no unicast. Only
// broadcast replies pass the client's port security for sure.
func throughOVNRelay(server func(sent) [][]byte) func(sent) [][]byte {
	return func(f sent) [][]byte {
		if !bytes.Equal(f.frame[26:34], []byte{0, 0, 0, 0, 255, 255, 255, 255}) || !f.dhcp.IsBroadcast() {
			return nil
		}
		return server(f)
	}
}

// TestOVNRelayRebinds: renewals get lost, and the Keeper has restarted. The lease is kept all the same.
func TestOVNRelayRebinds(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(throughOVNRelay(func(f sent) [][]byte { return honest(f) }))
		lease, err := s.k.Acquire(s.t.Context(), "a", relayedClient())
		if err != nil {
			t.Fatal(err)
		}
		s.restart()
		s.until(lease.Expires)
		if diff := cmp.Diff([]string{"discover", "select", "renew", "rebind from nowhere"}, slices.Compact(s.took())); diff != "" {
			t.Error(diff)
		}
		if now, ok := s.k.Lease("a"); !ok || !now.Acquired.After(lease.Acquired) {
			t.Errorf("the lease was not extended: %+v", now)
		}
	})
}

func TestOVNRelayRefusesResumed(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(throughOVNRelay(replace))
		if err := s.k.Resume(s.t.Context(), "a", relayedClient(), Lease{Addr: netip.PrefixFrom(leasedIP, 24)}); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(time.Minute))
		if diff := cmp.Diff([]string{"rebind from nowhere", "discover", "select"}, s.took()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestOVNRelayRelease: the port is pinned, and drops ARP probes. The RELEASE is confirmed at once.
func TestOVNRelayRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t, func(f sent) [][]byte {
			if !bytes.Equal(f.frame[28:32], leasedIP.AsSlice()) {
				return nil
			}
			return arp(f, serverIP)
		})
		err := newIdentity(relayedClient(), "").release(t.Context(), w, granted(nil))
		if got := w.kinds(); err != nil || got != "aRa" || time.Since(w.began) != 0 {
			t.Errorf("sent %q in %v: %v", got, time.Since(w.began), err)
		}
	})
}
