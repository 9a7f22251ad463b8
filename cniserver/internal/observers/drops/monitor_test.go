// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const ownMAC = "02:00:00:00:00:07"

func packetFrom(source string) sampler.Sample {
	return sampler.Sample{SourceMAC: ownMAC, Protocol: "UDP", Source: netip.MustParseAddr(source)}
}

// testNode is a running Monitor with one attachment.
type testNode struct {
	*Monitor
	t    *testing.T
	a    state.Attachment
	wire chan sampler.Sample
	// failure ends the sampler.
	failure chan error

	lock            sync.Mutex
	lease           string
	filtered        map[dropreason.Reason]uint64
	inbound         uint64
	rejection       string
	events          []string
	notAdopted      []entryproblem.Problem
	isSwitchStalled bool
}

func runNode(t *testing.T, test func(*testNode)) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		store, err := state.Open(t.TempDir(), log)
		if err != nil {
			t.Fatal(err)
		}
		n := &testNode{t: t, wire: make(chan sampler.Sample), failure: make(chan error), lease: "192.0.2.7/24"}
		n.a = state.Attachment{State: state.Live, Namespace: "edge", Pod: "vpn", ContainerID: "vpn", IfName: "net1"}
		n.a.MAC = ownMAC
		n.a.NetAdmin = true
		if err := store.Put(n.a.Key(), n.a); err != nil {
			t.Fatal(err)
		}
		n.Monitor = NewMonitor(n.config(store, log))
		n.cfg.Reconciler.Register(n.Checks()...)
		n.cfg.Reconciler.WatchRecords()
		go n.cfg.Reconciler.Run(t.Context())
		go n.Run(t.Context())
		synctest.Wait()
		test(n)
	})
}

func (n *testNode) config(store *state.Store, log *slog.Logger) Config {
	return Config{
		Attachments: store, Reconciler: reconcile.New(store, log), Guests: n, Log: log, OVNVersion: func() string { return "" },
		Lease: func(state.Attachment) (lease dhcp.Lease, ok bool) {
			n.locked(func() { lease.Addr = netip.MustParsePrefix(n.lease) })
			return lease, true
		},
		Datapath: Datapath{
			Sample: func(ctx context.Context, p sampler.Port, report func(sampler.Sample, bool)) error {
				if p.Inbound {
					<-ctx.Done()
					return nil
				}
				for {
					select {
					case s := <-n.wire:
						report(s, true)
					case err := <-n.failure:
						return err
					case <-ctx.Done():
						return nil
					}
				}
			},
			ClusterNetwork: func(state.Attachment, []state.Attachment) ([]netip.Addr, []netip.Prefix, error) {
				return []netip.Addr{netip.MustParseAddr("10.244.1.5")}, nil, nil
			},
			TakeFiltered: func(state.Attachment) (taken map[dropreason.Reason]uint64) {
				n.locked(func() { taken, n.filtered = n.filtered, nil })
				return taken
			},
			CountInbound: func(ctx context.Context, _ []net.HardwareAddr) (counts []uint64, _ error) {
				var isStalled bool
				n.locked(func() { counts, isStalled = []uint64{n.inbound}, n.isSwitchStalled })
				if isStalled {
					<-ctx.Done()
				}
				return counts, ctx.Err()
			},
		},
		Event: func(_ context.Context, _ state.Attachment, mac, _, reason, message string) {
			n.locked(func() { n.events = append(n.events, reason+"("+mac+"): "+message) })
		},
	}
}

func (*testNode) OnSample(state.Attachment, sampler.Sample) {}

func (n *testNode) DecisionOn(state.Attachment, sampler.Sample) (why string, decides bool) {
	n.locked(func() { why = n.rejection })
	return why, why != ""
}

func (n *testNode) AdoptionProblems(state.Attachment) (problems []entryproblem.Problem) {
	n.locked(func() { problems = n.notAdopted })
	return problems
}

func (n *testNode) locked(do func()) {
	n.lock.Lock()
	defer n.lock.Unlock()
	do()
}

// send sends a frame each second.
func (n *testNode) send(s sampler.Sample, seconds int) {
	for range seconds {
		n.wire <- s
		time.Sleep(time.Second)
	}
}

// want checks the number of problems and of Events, each of which must have the text.
func (n *testNode) want(when string, problems, events int, text string) {
	n.t.Helper()
	synctest.Wait()
	if got := n.Problems(context.Background(), n.a, nil); len(got) != problems {
		n.t.Errorf("%s: got the problems %v, want %d", when, got, problems)
	}
	n.locked(func() {
		if len(n.events) != events || events > 0 && strings.Count(strings.Join(n.events, "\n"), text) != events {
			n.t.Errorf("%s: got the Events %q, want %d with %q", when, n.events, events, text)
		}
	})
}

func TestLastingDropsGiveOneEventAndAProblem(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.send(packetFrom("192.0.2.30"), 10)
		n.want("after a short time", 0, 0, "")
		if got := n.Trace(n.t.Context(), n.a); len(got) != 1 || got[0].Frames != 10 || len(got[0].Samples) != 1 || got[0].Ended {
			n.t.Errorf("trace gets %+v", got)
		}
		n.send(packetFrom("192.0.2.30"), 7200)
		n.want("after two hours", 1, 1, "192.0.2.30, which is not an address of this interface; trace shows what to do")
		time.Sleep(time.Minute)
		n.want("after a pause", 0, 1, "PortSecurityDropped()")
		if got := n.Trace(n.t.Context(), n.a); len(got) != 1 || !got[0].Ended {
			n.t.Errorf("after a pause, trace gets %+v", got)
		}
	})
}

func TestFramesThatBecomeAllowedAreForgotten(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.send(packetFrom("192.0.2.30"), 15)
		n.locked(func() { n.lease = "192.0.2.30/24" })
		n.send(packetFrom("192.0.2.30"), 15)
		n.want("with the new lease", 0, 0, "")
		if got := n.Trace(n.t.Context(), n.a); got == nil || len(got) > 0 {
			n.t.Errorf("trace gets %#v", got)
		}
	})
}

func TestChangingDropsCauseFewWrites(t *testing.T) {
	runNode(t, func(n *testNode) {
		source := netip.MustParseAddr("10.0.0.0")
		problems := map[string]bool{}
		for range 40 { // an hour
			for range 30 {
				source = source.Next()
				n.send(packetFrom(source.String()), 1)
				for _, p := range n.Problems(context.Background(), n.a, nil) {
					problems[p.Message] = true
				}
			}
			time.Sleep(time.Minute)
		}
		n.want("after an hour", 0, 1, "which port security drops; trace shows what to do")
		if samples := n.Trace(n.t.Context(), n.a)[0].Samples; len(problems) == 0 || len(problems) > 6 || len(samples) != maxSamples {
			n.t.Errorf("the entry had %d problems, and %d samples are kept", len(problems), len(samples))
		}
	})
}

func TestEventNamesFurtherMACUnlessGuestsHaveRejectedIt(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.locked(func() { n.rejection = "the gateway has it" })
		n.send(sampler.Sample{SourceMAC: "02:00:00:00:00:08"}, 10)
		n.want("while it is rejected", 0, 0, "")
		if got := n.Trace(n.t.Context(), n.a); !strings.Contains(got[0].Cause, "the gateway has it") {
			n.t.Errorf("trace gets %+v", got)
		}
		n.locked(func() { n.rejection = "" })
		time.Sleep(reportInterval)
		n.want("afterwards", 0, 1, "ForeignMACDropped(02:00:00:00:00:08)")
	})
}

func TestEventForFilteredFrames(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.locked(func() {
			n.filtered = map[dropreason.Reason]uint64{dropreason.DHCPRelay: 1, dropreason.NeighborRate: 5000}
		})
		time.Sleep(2 * countInterval)
		n.want("after one message and one burst", 0, 1, "DHCPMessageDropped")
	})
}

func TestEventForReceivedPackets(t *testing.T) {
	runNode(t, func(n *testNode) {
		read := func(counts ...uint64) {
			for _, count := range counts {
				n.locked(func() { n.inbound = count })
				time.Sleep(countInterval)
			}
		}
		read(50) // the count at the port's start
		time.Sleep(2 * changeTime)
		read(60, 60, 70, 3, 4)
		n.want("after single bursts and a new flow", 0, 0, "")
		read(5, 6, 7)
		n.want("after lasting drops", 0, 1, "ForwardedTrafficDropped")
	})
}

// receive lets port security drop a packet for the port each second, and returns what trace then gets.
func (n *testNode) receive(seconds int) []evidence.Drop {
	for range seconds {
		time.Sleep(time.Second)
		n.locked(func() { n.inbound++ })
	}
	return n.Trace(n.t.Context(), n.a)
}

func TestLatePacketsForFormerAddress(t *testing.T) {
	runNode(t, func(n *testNode) {
		time.Sleep(2 * changeTime)
		n.receive(4) // OVN may know of the change before the node
		n.locked(func() { n.lease = "192.0.2.8/24" })
		for _, seconds := range []int{0, 3, 45} {
			if got := n.receive(seconds); len(got) > 0 {
				n.t.Errorf("after %d more packets, trace gets %+v", seconds, got)
			}
		}
		time.Sleep(time.Minute)
		n.want("after the late packets", 0, 0, "")
		if got := n.receive(1); len(got) != 1 || got[0].Frames != 1 {
			n.t.Errorf("after a packet that isn't late, trace gets %+v", got)
		}
		n.receive(60)
		n.locked(func() { n.lease = "192.0.2.9/24" })
		if got := n.receive(70); len(got) != 1 || !got[0].Facts.Lasting {
			n.t.Errorf("after a change, trace gets %+v", got)
		}
		n.want("with drops that began long before a change", 0, 1, "ForwardedTrafficDropped")
	})
}

// Neighbors keep sending to a restarted pod or VM, whose MAC address is the same, before OVN allows its address again.
func TestPacketsForPreviousSandbox(t *testing.T) {
	runNode(t, func(n *testNode) {
		if got := n.receive(45); len(got) > 0 {
			n.t.Errorf("at first, trace gets %+v", got)
		}
		if got := n.receive(45); len(got) != 1 {
			n.t.Errorf("later, trace gets %+v", got)
		}
	})
}

func TestStalledSwitchDelaysNoOtherReport(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.locked(func() { n.isSwitchStalled = true })
		for i := range 100 {
			other := n.a
			other.ContainerID = fmt.Sprint("router", i)
			if err := n.cfg.Attachments.Put(other.Key(), other); err != nil {
				n.t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		n.locked(func() { n.filtered = map[dropreason.Reason]uint64{dropreason.DHCPRelay: 1} })
		time.Sleep(2 * countInterval)
		n.want("after a minute", 0, 1, "DHCPMessageDropped")
	})
}

func TestFailedSamplerIsStartedAgain(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.failure <- errors.New("too many open files")
		synctest.Wait()
		if n.SamplingFailure(n.a) == nil {
			n.t.Error("trace doesn't learn of the failure")
		}
		select {
		case n.wire <- packetFrom("192.0.2.30"):
		case <-time.After(time.Minute):
			n.t.Fatal("nothing samples the port")
		}
		if err := n.SamplingFailure(n.a); err != nil {
			n.t.Errorf("the failure remains: %v", err)
		}
	})
}

func TestLastingDropsAfterRejectedAdoption(t *testing.T) {
	runNode(t, func(n *testNode) {
		rejected := packetFrom("192.0.2.30")
		n.a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: rejected.Source, Last: rejected.Source, PerNIC: 1}}}
		if err := n.cfg.Attachments.Put(n.a.Key(), n.a); err != nil {
			n.t.Fatal(err)
		}
		n.locked(func() {
			n.rejection = "over the limit"
			n.notAdopted = []entryproblem.Problem{{Message: "raise addressesPerNIC", Advisory: true, Fact: podevent.Fact{Address: rejected.Source}}}
		})
		n.send(rejected, 30)
		n.want("while the guest uses the address", 1, 0, "")
		if got := n.Trace(n.t.Context(), n.a)[0].Remedy; got != "raise addressesPerNIC" {
			n.t.Errorf("got the remedy %q, want that of the rejection", got)
		}
		time.Sleep(time.Minute)
		n.want("after a pause", 0, 0, "")
	})
}

func TestAnswersToProbesDoNotHideOrProlongDrops(t *testing.T) {
	runNode(t, func(n *testNode) {
		packet := packetFrom("192.0.2.30")
		n.send(packet, 1)
		n.send(sampler.Sample{SourceMAC: ownMAC, Protocol: "ARP", Source: packet.Source, Destination: netip.IPv4Unspecified()}, 30)
		n.want("after the answers", 0, 0, "")
		if got := n.Trace(n.t.Context(), n.a)[0].Samples; len(got) != 1 || got[0] != evidence.Frame(packet) {
			n.t.Errorf("got the samples %v, want the packet", got)
		}
	})
}

func TestLastingFilteredFramesAreAProblem(t *testing.T) {
	runNode(t, func(n *testNode) {
		time.Sleep(reportInterval + time.Second) // the counters have just been read
		for range 62 {
			n.locked(func() { n.filtered = map[dropreason.Reason]uint64{dropreason.DHCPServer: 1} })
			time.Sleep(time.Second)
		}
		n.want("after a minute", 1, 1, "DHCPMessageDropped")
	})
}

func TestSeriesExistBeforeTheFirstDrop(t *testing.T) {
	runNode(t, func(n *testNode) {
		series := make(chan prometheus.Metric, len(dropreason.All()))
		n.FrameCounter().Collect(series)
		if len(series) != len(dropreason.All()) {
			n.t.Errorf("got %d series, want %d", len(series), len(dropreason.All()))
		}
	})
}

// TestOtherSubnetsAreOnOtherSegments keeps a router from being offered a second subnet of its own VLAN.
func TestOtherSubnetsAreOnOtherSegments(t *testing.T) {
	for vlan, want := range map[int]int{0: 0, 20: 1} {
		runNode(t, func(n *testNode) {
			other := n.a
			other.IfName = "net2"
			other.VLAN = vlan
			if err := n.cfg.Attachments.Put(other.Key(), other); err != nil {
				n.t.Fatal(err)
			}
			if got := n.DescribeAudited(n.a).OtherSubnets; len(got) != want {
				n.t.Errorf("VLAN %d: got %v, want %d subnets", vlan, got, want)
			}
		})
	}
}
