// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestFrameOutdatesRunningCheck(t *testing.T) {
	first := afterADD(func(*dhcp.Lease) {})
	bound := first.after(watcher.Ack{Lease: first.grant()})
	for name, test := range map[string]struct {
		meanwhile, result watcher.Sighting
		isApplied         bool
	}{
		"kept after an ARP":       {watcher.ARP{Sender: leased}, watcher.Kept{}, true},
		"kept after a RELEASE":    {watcher.Release{Addr: leased}, watcher.Kept{}, false},
		"kept after a NAK":        {watcher.Nak{Addr: leased}, watcher.Kept{}, false},
		"renewed after a RELEASE": {watcher.Release{Addr: leased}, watcher.Renewed{Lease: bound.grant()}, true},
		"renewed after a DECLINE": {watcher.Decline{Addr: leased}, watcher.Renewed{Lease: bound.grant()}, false},
	} {
		m := bound
		var client Client
		var check *Check
		client.Follow(m.now, &m.State)
		client.Begin(m.now, m.State, nil, func(c *Check) context.CancelFunc {
			check = c
			return func() {}
		})
		m = m.after(test.meanwhile)
		client.Follow(m.now, &m.State)
		if got := client.Finish(m.now, &m.State, check, test.result); (got != nil) != test.isApplied {
			t.Errorf("%s: got the event %#v, want one: %t", name, got, test.isApplied)
		}
	}
}
