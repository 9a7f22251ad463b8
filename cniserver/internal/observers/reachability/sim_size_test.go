// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestRequestFindsLostLargePacketsUnderPolicy traces a pod whose own pings are dropped, so that only its neighbor's show the fault.
func TestRequestFindsLostLargePacketsUnderPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimSite(t, 1)
		s.attach(func(*state.Attachment) {})
		denied := s.attach(func(*state.Attachment) {})
		s.node.Reject(func(frame []byte) bool {
			return bytes.HasPrefix(frame[6:], denied.MAC) && ether.Type(frame) == ether.TypeIPv4
		})
		s.restart()
		time.Sleep(time.Minute)
		s.node.Drop(func(f simnet.Frame) bool { return !f.IsOutgoing && len(f.Bytes) > 1400 })
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Unreachable, denied)

		o, isOwn, err := s.monitor.Examine(s.ctx, Request{On: denied.record.Segment(), Key: denied.record.Key()})
		s.must(err)
		if j := siterules.Judge(o); !isOwn || !j.IsHarmful() || j.Reason != podevent.LargePacketsLost {
			t.Errorf("the request finds %+v (in the pod's name: %t), want lost large packets", j, isOwn)
		}
	})
}

// TestWorkloadsOwnARPHidesNoLostLargePackets has a pod that asks for its gateway just after the node's long request was lost.
func TestWorkloadsOwnARPHidesNoLostLargePackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimSite(t, 1)
		w := s.attach(func(*state.Attachment) {})
		s.Gateway.Discard(func(frame []byte) bool { return ether.Type(frame) == ether.TypeIPv4 })
		gateway := s.Gateway.Addr()
		s.restart()
		time.Sleep(time.Minute)
		var lastAsked time.Time
		s.node.Drop(func(f simnet.Frame) bool {
			isLarge := len(f.Bytes) > 1400
			if isLarge && time.Since(lastAsked) > 30*time.Second {
				lastAsked = time.Now()
				time.AfterFunc(500*time.Millisecond, func() {
					w.ForgetNeighbors()
					w.Ping(gateway)
				})
			}
			return isLarge
		})
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Unreachable, w)
		s.node.Drop(nil)
		time.Sleep(2 * time.Second) // The pod's last ping ends.
	})
}
