// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
)

// These rates are from docs/reference/network-traffic.md.
const probesPerSecond, probesPerHealthyMinute = 9, 4

func TestRestartWithManySegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimSite(t, 1)
		var workloads []*simWorkload
		for i := range 60 {
			workloads = append(workloads, s.attach(func(a *state.Attachment) {
				a.PhysicalNetwork = fmt.Sprint("physnet", i%3)
				a.VLAN = i
			}))
		}
		s.restart()
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, workloads...)

		s.node.Drop(func(f simnet.Frame) bool { return bytes.HasPrefix(f.Bytes, workloads[0].MAC) })
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Unreachable, workloads[0])

		s.node.Drop(func(simnet.Frame) bool { return true })
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second) // That is how long trace waits.
		defer cancel()
		_, _, err := s.monitor.Examine(ctx, Request{On: workloads[0].record.Segment()})
		s.must(err)
		time.Sleep(4 * time.Minute)
		s.checkVerdicts(sitereport.Unreachable, workloads...)

		s.node.Drop(nil)
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, workloads...)
		s.checkRate(s.takeProbes(), probesPerSecond, time.Second)
	})
}

func TestDeviceTrackingCausesNoProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimSite(t, 1)
		var addrs []netip.Addr
		for range 20 {
			addrs = append(addrs, s.attach(func(*state.Attachment) {}).Addr())
		}
		s.restart()
		for range 6 {
			time.Sleep(30 * time.Second)
			for _, addr := range addrs {
				s.Gateway.SendProbe(addr)
			}
		}
		s.checkRate(s.takeProbes(), probesPerHealthyMinute, time.Minute)
	})
}

// TestProbesLeaveRoomForStartingPods checks that probes take less than half of the four retransmissions a second.
func TestProbesLeaveRoomForStartingPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimSite(t, 1)
		var starting []state.Attachment
		for range 50 {
			starting = append(starting, s.attach(func(*state.Attachment) {}).record)
		}
		s.restart()
		for _, a := range starting {
			s.monitor.Added(&state.Add{Attachment: a, NextHopAnswered: true})
			time.Sleep(200 * time.Millisecond)
		}
		s.checkRate(s.takeProbes(), 9, 5*time.Second)
	})
}
