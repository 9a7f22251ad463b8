// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestLifetimePause(t *testing.T) {
	start := time.Now()
	lease := dhcp.Lease{Acquired: start, Expires: start.Add(time.Hour)}
	for age, want := range map[time.Duration]time.Duration{
		0: shortestLifetimePause, time.Minute: time.Minute, 20 * time.Minute: longestLifetimePause,
		58 * time.Minute: time.Minute, time.Hour - time.Millisecond: shortestLifetimePause, time.Hour: longestLifetimePause,
	} {
		if got := lifetimePause(start.Add(age), lease); got != want {
			t.Errorf("at the age of %v, the pause is %v, want %v", age, got, want)
		}
	}
	if got := lifetimePause(start, dhcp.Lease{Acquired: start}); got != longestLifetimePause {
		t.Errorf("for an infinite lease, the pause is %v", got)
	}
}
