// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

func (f *followed) setGuest(keepsAddress, paused bool) {
	f.noting.Lock()
	defer f.noting.Unlock()
	f.keepsAddress, f.paused = keepsAddress, paused
}

// leasesTwice has the guest take the ADD's lease, and ten seconds later a lease under another client identifier.
func (f *followed) leasesTwice(t *testing.T) {
	t.Helper()
	f.handleSighting(watcher.Ack{Lease: cnitest.Lease("192.0.2.10")})
	f.want(t, 9*time.Second, "0s bound 192.0.2.10")
	f.handleSighting(watcher.Discover{})
	f.want(t, time.Second, "9s open 192.0.2.10")
	second := cnitest.Lease("192.0.2.20")
	second.ClientID = []byte{255, 1}
	f.handleSighting(watcher.Ack{Lease: second})
}

func TestPortKeepsFirstLeaseWhileGuestDoes(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.setGuest(true, false)
		f.leasesTwice(t)
		f.want(t, time.Minute, "10s PortSecurityDropped bound 192.0.2.10")
		f.setGuest(true, true)
		f.handleSighting(arpOf("192.0.2.20"))
		f.want(t, time.Minute)
		f.setGuest(false, false)
		f.want(t, time.Minute, "2m13s DHCPAddressChanged bound 192.0.2.20")
	})
}

func TestPortFollowsRebootedGuestAtOnce(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.leasesTwice(t)
		f.want(t, time.Minute, "10s DHCPAddressChanged bound 192.0.2.20")
	})
}
