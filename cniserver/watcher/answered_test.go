// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// TestAnswered checks that a guest's DHCP and ARP don't change its port's address if OVN answers the guest.
func TestAnswered(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := NewState(now)
	s.Answered = true
	addr := netip.MustParsePrefix("192.0.2.9/24")
	for _, seen := range []Sighting{
		Discover{}, Request{Addr: addr.Addr()}, Ack{Lease: dhcp.Lease{Addr: addr, Expires: now.Add(3 * time.Hour)}}, Nak{addr.Addr()},
		ARP{Sender: addr.Addr()}, Release{addr.Addr()}, Tick{},
	} {
		var effects Effects
		if s, effects = s.Next(now.Add(time.Hour), seen); len(said(effects)) > 0 || s.Lease.Addr.IsValid() || !s.Deadline().IsZero() {
			t.Errorf("%T: effects %v, lease %+v, deadline %v", seen, effects, s.Lease, s.Deadline())
		}
	}
	if _, effects := s.Next(now, ForeignMAC{net.HardwareAddr{2, 0, 0, 0, 0, 1}}); len(said(effects)) != 1 {
		t.Errorf("a foreign MAC address: effects %v", effects)
	}
}
