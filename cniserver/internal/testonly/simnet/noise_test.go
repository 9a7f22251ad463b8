// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

func TestNoiseIsBoundedAndKeepsOrder(t *testing.T) {
	noise := Noise{FrameGap: 100 * time.Millisecond, FrameDelay: 20 * time.Millisecond}
	chosen := seed.FromEnv(t)
	var lost int
	var lastArrival, longest time.Duration
	for at := time.Duration(0); at < 10*time.Second; at += time.Millisecond {
		delay, isLost := noise.fateOfFrame(chosen, "node", at)
		if isLost {
			lost++
		}
		if at+delay < lastArrival {
			t.Fatalf("the frame at %v overtakes an earlier one", at)
		}
		lastArrival = at + delay
		longest = max(longest, delay)
	}
	if lost != 500 || longest < noise.FrameDelay/2 || longest > noise.FrameDelay {
		t.Errorf("%d of 10,000 frames are lost, want 500; the longest delay is %v, want almost %v", lost, longest, noise.FrameDelay)
	}
}
