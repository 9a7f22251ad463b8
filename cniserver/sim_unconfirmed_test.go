// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestEarlierAnswersConfirmNoAddress has the gateway fall silent just before an ADD, while the subnet still counts as reachable.
func TestEarlierAnswersConfirmNoAddress(t *testing.T) {
	simulate(t, 5, usualNoise, func(s *simulation) {
		s.addPod()
		time.Sleep(time.Minute)
		s.waitUpTo(time.Minute)
		s.Gateway.SetPaused(true)
		time.Sleep(4 * time.Second) // The ADD asks in vain.
		added := time.Now()
		addr := s.NewAddr()
		w := s.plug(func(a *state.Attachment) {
			a.Static = &podnet.Static{Addrs: []netip.Addr{addr}, Grant: &podnet.Grant{Subnet: simnet.Subnet, Gateway: s.Gateway.Addr()}}
		})
		s.daemon.site.Added(&state.Add{Attachment: w.record})
		hasAnswered := func() bool { return s.daemon.hooks.Add.HasAnsweredSince(w.record, added) }
		for range 120 {
			if hasAnswered() {
				s.t.Fatalf("the silent gateway counts as answering %v after the ADD", time.Since(added))
			}
			time.Sleep(time.Second)
		}
		s.Gateway.SetPaused(false)
		s.within(time.Minute, "the gateway's answer", hasAnswered)
	})
}
