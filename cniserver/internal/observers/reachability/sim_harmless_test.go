// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// TestProbesChangeNothing plays each seed's story twice, with and without a Monitor. The gateway must lose no further ping
// because of the probes, and these must keep the promised rates.
func TestProbesChangeNothing(t *testing.T) {
	seed.Each(t, 40, func(t *testing.T, chosen uint64) {
		answered := map[bool][]string{}
		for _, hasProbes := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &story{simSite: newSimSite(t, chosen), random: rand.New(rand.NewPCG(chosen, 0)), hasProbes: hasProbes}
				s.frameCap = []int{0, 12}[chosen%2]
				s.server = []netip.Addr{{}, s.DHCP.Addr(), netip.MustParseAddr("198.51.100.67")}[chosen%3]
				s.play()
				answered[hasProbes] = s.answered
			})
		}
		if len(answered[false]) == 0 {
			t.Error("no ping was answered even without probes")
		}
		for _, ping := range answered[false] {
			if !slices.Contains(answered[true], ping) {
				t.Fatalf("the ping %s is lost only with probes", ping)
			}
		}
	})
}

// story is a random series of events. Its choices and times don't depend on the probes.
type story struct {
	*simSite
	random    *rand.Rand
	hasProbes bool
	workloads []*simWorkload
	// gone has the workloads whose address has moved to another device or node.
	gone     []*simWorkload
	traces   sync.WaitGroup
	answered []string
}

func (s *story) play() {
	s.setUp()
	s.restartDaemon(nil)
	events := []func(*simWorkload){s.restartDaemon, s.trace, s.moveToOtherMAC, s.migrateAway, s.breakUplink}
	for range 6 {
		s.waitUpTo(10 * time.Second)
		events[s.random.IntN(len(events))](s.workloads[s.random.IntN(len(s.workloads))])
		s.waitUpTo(5 * time.Second)
		s.pingAll()
	}
	s.pingFor(90 * time.Second)
	s.traces.Wait()
	eventful := s.takeProbes()
	s.pingFor(90 * time.Second)
	if s.hasProbes {
		s.checkRate(eventful, probesPerSecond, time.Second)
		s.checkRate(s.takeProbes(), probesPerHealthyMinute, time.Minute)
		s.checkVerdicts(sitereport.Reachable, s.workloads...)
	}
}

func (s *story) setUp() {
	if s.random.IntN(2) == 0 {
		s.node.AddStandbyUplink()
	}
	if s.random.IntN(2) == 0 {
		s.Gateway.SetReachableTime(4 * time.Hour)
	}
	for range 1 + s.random.IntN(4) {
		w := s.attach(func(a *state.Attachment) {
			if s.random.IntN(3) > 0 {
				a.VM = a.Pod
			}
			if s.random.IntN(2) == 0 {
				a.Audit = state.AuditActive
			}
		})
		w.KeepCheckingAddress()
		s.workloads = append(s.workloads, w)
	}
	s.pingAll()
}

func (s *story) waitUpTo(limit time.Duration) {
	time.Sleep(time.Duration(s.random.Int64N(int64(limit))))
}

func (s *story) pingAll() {
	for _, w := range s.workloads {
		if s.Gateway.Ping(w.Addr()) {
			s.answered = append(s.answered, fmt.Sprint("to ", w.record.Pod, " at ", time.Now().Format(time.TimeOnly)))
		}
	}
}

func (s *story) pingFor(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; s.waitUpTo(10 * time.Second) {
		s.pingAll()
	}
}

// restartDaemon takes a second, however long the Monitor takes to stop.
func (s *story) restartDaemon(*simWorkload) {
	started := time.After(time.Second)
	s.stop()
	<-started
	if s.hasProbes {
		s.restart()
	}
}

// trace ignores the results, since a restart or a repair may interrupt the tests.
func (s *story) trace(w *simWorkload) {
	if !s.hasProbes {
		return
	}
	m := s.monitor
	ctx := s.ctx
	s.traces.Go(func() { _, _, _ = m.Examine(ctx, Request{On: w.record.Segment(), Key: w.record.Key()}) })
	s.traces.Go(func() { _, _ = m.FindOtherHolder(ctx, w.record) })
}

// leave stops a workload's first device for good, and reports whether that was still running.
func (s *story) leave(w *simWorkload) bool {
	if slices.Contains(s.gone, w) {
		return false
	}
	s.gone = append(s.gone, w)
	w.SetPaused(true)
	time.Sleep(50 * time.Millisecond)
	return true
}

func (s *story) moveToOtherMAC(w *simWorkload) {
	if !w.record.IsAudited() || !s.leave(w) {
		return
	}
	device := w.port.AddHost(s.NewMAC())
	s.otherDevices = append(s.otherDevices, device.MAC.String())
	device.AddAddr(w.Addr())
}

// migrateAway leaves the record, because the source of a migration learns of its end only later.
func (s *story) migrateAway(w *simWorkload) {
	if w.record.IsVM() && s.leave(w) {
		s.AddHost(w.MAC).AddAddr(w.Addr())
	}
}

// breakUplink drops some frames for a while. It then lets the ARP lookups end that have begun meanwhile, because any frame
// shifts their timers, and so decides which ping they lose.
func (s *story) breakUplink(*simWorkload) {
	faults := []func(simnet.Frame) bool{
		func(simnet.Frame) bool { return true },
		func(f simnet.Frame) bool { return f.IsOutgoing },
		func(f simnet.Frame) bool { return len(f.Bytes) > 1400 },
	}
	s.node.Drop(faults[s.random.IntN(len(faults))])
	s.waitUpTo(45 * time.Second)
	s.pingAll()
	s.node.Drop(nil)
	time.Sleep(3 * time.Second)
}
