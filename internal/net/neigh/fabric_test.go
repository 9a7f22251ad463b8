// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
)

// staleLeaf answers each broadcast for a host that is gone, and floods it all the same. otherMAC has the address now.
type staleLeaf struct {
	scriptedConn
	// missed is how many broadcasts otherMAC doesn't hear.
	missed int
}

func (c *staleLeaf) Send(frame []byte) error {
	isHeard := bytes.HasPrefix(frame, otherMAC)
	if frame[0]&1 != 0 {
		c.rx <- arpReply(net.HardwareAddr{2, 0, 0, 0, 0, 4}, addr4)
		isHeard = c.missed <= 0
		c.missed--
	}
	if isHeard {
		c.rx <- arpReply(otherMAC, addr4)
	}
	return nil
}

func TestStaleReplyHidesNoLiveHost(t *testing.T) {
	for missed := range Adoption.Tries {
		synctest.Test(t, func(t *testing.T) {
			c := &staleLeaf{scriptedConn{rx: make(chan []byte, 8)}, missed}
			got, err := DetectConflict(t.Context(), c, Probe{Addr: addr4, Sender: senderMAC}, Adoption)
			if err != nil || !bytes.Equal(got, otherMAC) {
				t.Errorf("after %d lost broadcasts: %q, %v, want %q", missed, got, err, otherMAC)
			}
		})
	}
}

// TestProbeOfOneHostEnds has a host that answers every request. No reply can be to a broadcast, so the first poll confirms the host.
func TestProbeOfOneHostEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		always := replies{}
		for n := range 100 {
			always[1+n] = arpReply(otherMAC, addr4)
		}
		c := newConn(always)
		got, err := DetectConflict(t.Context(), c, Probe{Addr: addr4, Sender: senderMAC, NextHop: gateway, To: otherMAC}, QuickCheck)
		if err != nil || !bytes.Equal(got, otherMAC) || c.sent > 3 {
			t.Errorf("got %q, %v after %d frames, want %q after at most 3", got, err, c.sent, otherMAC)
		}
	})
}
