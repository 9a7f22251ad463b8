// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

// TestMACBindingsExpire checks that the controller removes each binding when its own lifetime ends.
func TestMACBindingsExpire(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		first := fixture.MACBinding(0, "192.0.2.1")
		s.observe(b, first)
		time.Sleep(time.Minute)
		s.observe(b, fixture.MACBinding(60, "192.0.2.7"))
		time.Sleep(time.Until(first.Time.Add(learning.MACBindingLifetime - time.Second)))
		for _, want := range []int{2, 1, 0} {
			synctest.Wait()
			s.do(func() {
				if len(s.observed) != want {
					t.Errorf("after %v: bindings are %v, want %d", time.Since(first.Time), s.observed, want)
				}
			})
			time.Sleep(time.Minute)
		}
		synctest.Wait()
		if n := len(s.loop.learning.expiries); n != 0 {
			t.Errorf("%d timers are left", n)
		}
	}, fixture.LearningNAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}
