// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPromisedWriteRate reboots the switch of a full node. The node must write ten entries a second.
func TestPromisedWriteRate(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		const pods, perSecond = 100, 10
		for range pods {
			s.addPod()
		}
		s.awaitReachable()
		s.waitUpTo(30 * time.Second)
		var writes atomic.Int64
		s.inBackground(s.t.Context(), func(ctx context.Context) error {
			return s.api.FollowPods(ctx, simNodeName, func(*corev1.Pod) { writes.Add(1) })
		})
		synctest.Wait()
		writes.Store(0)
		for _, want := range []sitereport.Verdict{sitereport.Unreachable, sitereport.Reachable} {
			s.node.Drop(func(simnet.Frame) bool { return want == sitereport.Unreachable })
			for began, total := time.Now(), int64(0); total < pods && time.Since(began) < promisedVerdict; {
				time.Sleep(time.Second)
				synctest.Wait()
				n := writes.Swap(0)
				if n > perSecond {
					s.t.Errorf("the node has written %d entries in a second", n)
				}
				total += n
			}
			for _, w := range s.workloads {
				if got := sitereport.ReportIn(s.podOf(w).Annotations[podnet.Annotation], simNADKey).Verdict; got != want {
					s.t.Fatalf("%s is %s, want %s", w.record.Pod, got, want)
				}
			}
		}
	})
}

// TestAuditedAddressOnOtherMAC moves a guest's new address to another device, before the node has announced it.
func TestAuditedAddressOnOtherMAC(t *testing.T) {
	simulate(t, 2, simnet.Noise{}, func(s *simulation) {
		w := s.addGuest(func(a *state.Attachment) { a.Audit = state.AuditActive })
		w.SetPaused(true)
		w.port.AddHost(s.NewMAC()).AddAddr(w.Addr())
		s.node.TakeFrames()
		time.Sleep(10 * time.Second)
		afterMigration := probe.Announcement{MAC: w.MAC, From: w.Addr(), PrefixLength: simnet.Subnet.Bits(), Peer: s.Gateway.Addr()}
		s.must(probe.New(s.node.Links()).Announce(s.t.Context(), w.record, afterMigration))
		s.stopDaemon()
		s.startDaemon()
		time.Sleep(time.Minute)
		for _, f := range s.node.TakeFrames() {
			if p, ok := ether.ParseARP(f.Bytes); ok && p.Sender == w.Addr() && bytes.Equal(p.SenderMAC, w.MAC) {
				s.t.Errorf("the node has paired the address with the NIC's MAC address, in a request for %s", p.Target)
			}
		}
		if !s.Gateway.Ping(w.Addr()) {
			s.t.Error("the gateway doesn't reach the guest")
		}
	})
}
