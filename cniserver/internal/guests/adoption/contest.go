// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// Without a gateway, the nodes on both sides of a partition find the other guest silent. The earlier holder wins
// that contest: its node takes the address back at once, and a node that loses an address so soon after taking it yields.
// It tries again at growing intervals, because the holder may fail before the partition ends. A node that hears the
// DHCP server has a witness and never yields, so it wins even against the earlier holder.

const (
	// contestTime is how soon after a takeover the loss of the address makes a node yield. It is longer than the controller
	// delays a takeover.
	contestTime = 20 * time.Second
	// firstYield is longer than contestTime, so that the winner doesn't yield to the next attempt.
	firstYield, longestYield = 30 * time.Second, 5 * time.Minute
)

var errContested = errors.New("another VM has taken it back but doesn't answer, so its node or this one may be cut off from the network")

// contest is the history of an address that was taken over without a witness. It ends when the guest removes the address, or the
// other holder answers.
type contest struct {
	taken      time.Time
	losses     int
	yieldUntil time.Time
}

// afterLoss returns the contest after another NIC has taken the address.
func (c contest) afterLoss(now time.Time) contest {
	if now.Sub(c.taken) >= contestTime {
		return contest{}
	}
	return contest{losses: c.losses + 1, yieldUntil: now.Add(backoff.Delay(firstYield, longestYield, c.losses))}
}

// yields reports whether the holder's silence is to be ignored.
func (c contest) yields(now time.Time) bool { return now.Before(c.yieldUntil) }
