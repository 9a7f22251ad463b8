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
