// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// TestReachReturnsSoonAfterPortOpens drops the requests for a while, as OVN does until it has allowed the address.
// The test runs on a simulated clock.
func TestReachReturnsSoonAfterPortOpens(t *testing.T) {
	const arpReply = 2
	reply := ether.ARPFrame(arpReply, clientHW, serverHW, serverIP, clientHW, leasedIP)
	lease := Lease{Addr: netip.PrefixFrom(leasedIP, 24), Server: serverIP}
	for closed := 7 * time.Millisecond; closed < 900*time.Millisecond; closed += closed / 4 {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t, func(s sent) [][]byte {
				if s.after < closed {
					return nil
				}
				return [][]byte{reply}
			})
			_, _, err := reachNextHop(t.Context(), w, clientHW, lease)
			took := time.Since(w.began)
			if err != nil || took > 2*closed || len(w.sent) > 17 {
				t.Errorf("port closed for %v: got %v after %v and %d requests, want a reply within twice that time and 17 requests", closed, err, took, len(w.sent))
			}
		})
	}
}

// TestReachWhenPortIsPinnedLate has OVN allow the address just as Reach gives up and probes the next hop. From then on
// the port drops ARP from 0.0.0.0, so the probes get no reply although the next hop is there.
func TestReachWhenPortIsPinnedLate(t *testing.T) {
	const arpReply = 2
	reply := ether.ARPFrame(arpReply, clientHW, serverHW, serverIP, clientHW, leasedIP)
	request := ether.ARPRequest(clientHW, leasedIP, serverIP)
	synctest.Test(t, func(t *testing.T) {
		pinned := false
		w := newWire(t, func(s sent) [][]byte {
			isProbe := !bytes.Equal(s.frame, request)
			pinned = pinned || isProbe
			if isProbe || !pinned {
				return nil
			}
			return [][]byte{reply}
		})
		_, hw, err := reachNextHop(t.Context(), w, clientHW, Lease{Addr: netip.PrefixFrom(leasedIP, 24), Server: serverIP})
		if err != nil || !bytes.Equal(hw, serverHW) {
			t.Errorf("got %v and %v, want %v", hw, err, serverHW)
		}
	})
}
