// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// simSite is a simulated segment with one node, on which only a Monitor runs. That makes a seed much cheaper than with the
// whole daemon.
type simSite struct {
	*simnet.Segment
	t       *testing.T
	node    *simnet.Node
	records *state.Store
	count   uint64
	// frameCap is the value of --max-frame-rate.
	frameCap int
	// otherDevices are MAC addresses behind the ports that the node doesn't know, and so never sends from.
	otherDevices []string
	monitor      *Monitor
	// server is the DHCP server of all leases, or the zero Addr. isDHCPLost says that the node's search for servers finds none.
	server     netip.Addr
	isDHCPLost atomic.Bool
	// events has the reasons of the Events on the Node. mu guards it.
	mu     sync.Mutex
	events []string
	// ctx has the Monitor's frame budget, and ends with stop.
	ctx  context.Context
	stop func()
}

type simWorkload struct {
	*simnet.Host
	port   *simnet.Port
	record state.Attachment
}

func newSimSite(t *testing.T, seed uint64) *simSite {
	s := &simSite{Segment: simnet.New(seed, simnet.Noise{FrameDelay: 10 * time.Millisecond}), t: t, stop: func() {}}
	s.node = s.AddNode("node1")
	var err error
	s.records, err = state.Open(t.TempDir(), slog.New(slog.DiscardHandler))
	s.must(err)
	t.Cleanup(func() { s.stop() })
	return s
}

func (s *simSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// attach starts a pod with a static address. It resolves the gateway once and for all, so later requests are the node's.
func (s *simSite) attach(change func(*state.Attachment)) *simWorkload {
	s.count++
	name := fmt.Sprint("workload", s.count)
	a := state.Attachment{
		State: state.Live, Sequence: s.count, ContainerID: name, IfName: "net1", HostIfName: name, Namespace: "ns", Pod: name, UID: types.UID(name),
		OnNetwork: state.OnNetwork{Network: "lan", NADKey: "ns/lan", MAC: s.NewMAC().String(), PhysicalNetwork: "physnet", MTU: simnet.MTU},
	}
	a.Static = &podnet.Static{Addrs: []netip.Addr{s.NewAddr()}, Grant: &podnet.Grant{Subnet: simnet.Subnet, Gateway: s.Gateway.Addr()}}
	change(&a)
	s.must(s.records.Put(a.Key(), a))
	w := &simWorkload{port: s.node.AddPort(name), record: a}
	w.Host = w.port.AddHost(a.HardwareAddr(), a.Static.Addrs...)
	w.SetReachableTime(time.Hour)
	w.Ping(s.Gateway.Addr())
	s.node.TakeFrames()
	return w
}

// restart starts a new Monitor, as a new daemon does.
func (s *simSite) restart() {
	s.stop()
	log := slog.New(slog.DiscardHandler)
	leaseOf := func(a state.Attachment) (dhcp.Lease, bool) {
		return dhcp.Lease{Addr: netip.PrefixFrom(a.Static.Addrs[0], a.Static.Grant.Subnet.Bits()), Gateway: a.Static.Grant.Gateway, Server: s.server}, true
	}
	pods := podapi.NewReader(simnet.NewAPI(0, simnet.Noise{}), podnet.Annotation, "cluster")
	events := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"type", "reason"})
	m := New(Config{
		Node: "node1", Links: s.node.Links(), Prober: probe.New(s.node.Links()), Log: log, Changed: func(string) {},
		Ports:     state.Ports{Records: s.records, LeaseOf: leaseOf, HasKeeper: func(string) bool { return false }},
		Pods:      podapi.NewWriter(pods, s.records, nil, events, log),
		NodeEvent: s.recordEvent,
		AskRelay:  func(context.Context, state.Segment) outcome.Result { return outcome.Of(!s.isDHCPLost.Load()) },
		IsSound:   func(context.Context, state.Attachment) outcome.Result { return outcome.Passed },
	})
	budget, err := framebudget.New(s.frameCap, nil)
	s.must(err)
	ctx, cancel := context.WithCancel(framebudget.NewContext(s.t.Context(), budget))
	var running sync.WaitGroup
	running.Go(func() { _ = m.Run(ctx) })
	for key := range s.records.All() {
		m.follow(key)
	}
	s.monitor = m
	s.ctx = ctx
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

// takeProbes returns the frames that the node has sent or caused: all outgoing ones but the workloads' exchanges with the gateway.
func (s *simSite) takeProbes() []simnet.Frame {
	return slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool {
		p, _ := ether.ParseARP(f.Bytes)
		isShortEcho := ether.Type(f.Bytes) == ether.TypeIPv4 && len(f.Bytes) < 60
		isOwnRequest := !p.IsReply && slices.Contains(s.otherDevices, p.SenderMAC.String())
		return !f.IsOutgoing || isOwnRequest || isShortEcho || p.IsReply && bytes.HasPrefix(f.Bytes, s.Gateway.MAC)
	})
}

// checkRate fails the test if there are no frames, or too many in any period.
func (s *simSite) checkRate(frames []simnet.Frame, limit int, period time.Duration) {
	s.t.Helper()
	if len(frames) == 0 {
		s.t.Error("the node has sent no probe")
	}
	for i := limit; i < len(frames); i++ {
		if took := frames[i].At.Sub(frames[i-limit].At); took < period {
			s.t.Errorf("the node has caused %d frames in %v, until %s; it may cause %d in %v", limit+1, took, frames[i].At.Format(time.TimeOnly), limit, period)
			for _, f := range frames[i-limit : i+1] {
				p, _ := ether.ParseARP(f.Bytes)
				s.t.Logf("%s: %d bytes from %x, ARP %+v", f.At.Format(time.StampMilli), len(f.Bytes), f.Bytes[6:12], p)
			}
			return
		}
	}
}

func (s *simSite) checkVerdicts(want sitereport.Verdict, workloads ...*simWorkload) {
	s.t.Helper()
	for _, w := range workloads {
		if got, _ := s.monitor.ResultOf(w.record); got.Verdict != want {
			s.t.Errorf("%s has the result %+v, want %s", w.record.Pod, got, want)
		}
	}
}

func (s *simSite) recordEvent(_ context.Context, _, _, reason, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, reason)
	return nil
}

func (s *simSite) checkEvents(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.events, want) {
		s.t.Errorf("the Node has the Events %v, want %v", s.events, want)
	}
}
