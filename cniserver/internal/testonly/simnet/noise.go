// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"
)

const (
	// lossPeriod is the time in which an uplink has one gap. The gap begins in its first half, so that no two gaps touch.
	lossPeriod = 2 * time.Second
	// writeLossPause is the least time between two failed writes of one pod.
	writeLossPause = time.Minute
)

// Noise limits what a seed may do. The zero value is a perfect network.
type Noise struct {
	// FrameGap is how long an uplink loses all frames, once in two seconds.
	FrameGap time.Duration
	// FrameDelay is how long an uplink may hold a frame. Frames keep their order.
	FrameDelay time.Duration
	// APIDelay is how long a request to the API, its response and the update for a watch may each take.
	APIDelay time.Duration
	// LosesWrites fails some writes of each pod, but at most one in a minute. Half of these take effect all the same.
	LosesWrites bool
}

// choose returns a number below limit that depends only on the seed, a subject and an index. It returns 0 if limit is 0.
func choose[N ~int | ~int64](seed uint64, subject string, index int64, limit N) N {
	if limit == 0 {
		return 0
	}
	sum := sha256.Sum256(fmt.Appendln(nil, seed, subject, index))
	return N(binary.BigEndian.Uint64(sum[:]) % uint64(limit))
}

// fateOfFrame returns what an uplink does to a frame that is sent at a time since the start.
func (n Noise) fateOfFrame(seed uint64, uplink string, at time.Duration) (delay time.Duration, isLost bool) {
	sinceGap := at%lossPeriod - choose(seed, "gap of "+uplink, int64(at/lossPeriod), lossPeriod/2)
	isLost = sinceGap >= 0 && sinceGap < n.FrameGap
	if n.FrameDelay == 0 {
		return 0, isLost
	}
	// The uplink stalls at the start of each period, which delays frames without reordering them.
	stall := choose(seed, "stall of "+uplink, int64(at/n.FrameDelay), n.FrameDelay)
	return max(0, stall-at%n.FrameDelay), isLost
}
