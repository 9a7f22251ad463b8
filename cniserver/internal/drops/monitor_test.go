// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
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

	lock      sync.Mutex
	lease     string
	filtered  map[Reason]uint64
	inbound   uint64
	rejection string
	events    []string
}

func runNode(t *testing.T, test func(*testNode)) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		store, err := state.Open(t.TempDir(), log)
		if err != nil {
			t.Fatal(err)
		}
		n := &testNode{t: t, wire: make(chan sampler.Sample), lease: "192.0.2.7/24"}
		n.a = state.Attachment{State: state.Live, Namespace: "edge", Pod: "vpn", ContainerID: "vpn", IfName: "net1"}
		n.a.MAC = ownMAC
		n.a.NetAdmin = true
		if err := store.Put(n.a.Key(), n.a); err != nil {
			t.Fatal(err)
		}
		n.Monitor = NewMonitor(n.config(store, log))
		go n.Run(t.Context())
		synctest.Wait()
		test(n)
	})
}

func (n *testNode) config(store *state.Store, log *slog.Logger) Config {
	return Config{
		Attachments: store, Guests: n, Log: log, OVNVersion: func() string { return "" },
		Lease: func(state.Attachment) (lease dhcp.Lease, ok bool) {
			n.locked(func() { lease.Addr = netip.MustParsePrefix(n.lease) })
			return lease, true
		},
		Sample: func(ctx context.Context, _ sampler.Port, report func(sampler.Sample, bool)) error {
			for {
				select {
				case s := <-n.wire:
					report(s, true)
				case <-ctx.Done():
					return nil
				}
			}
		},
		TakeFiltered: func(state.Attachment) (taken map[Reason]uint64) {
			n.locked(func() { taken, n.filtered = n.filtered, nil })
			return taken
		},
		CountInbound: func(context.Context, []net.HardwareAddr) (counts []uint64, _ error) {
			n.locked(func() { counts = []uint64{n.inbound} })
			return counts, nil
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
	if got := n.Problems(n.a); len(got) != problems {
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
		n.want("after two hours", 1, 1, "ranges: [{addresses: 192.0.2.30, subnet: 192.0.2.0/24}]")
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
				for _, p := range n.Problems(n.a) {
					problems[p.Message] = true
				}
			}
			time.Sleep(time.Minute)
		}
		n.want("after an hour", 0, 1, "namespaces: ['edge'], subnets: [192.0.2.0/24], privileges: {routedPrefixes: [10.0.0.0/24]}")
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
		time.Sleep(roundInterval)
		n.want("afterwards", 0, 1, "ForeignMACDropped(02:00:00:00:00:08)")
	})
}

func TestEventForFilteredFrames(t *testing.T) {
	runNode(t, func(n *testNode) {
		n.locked(func() { n.filtered = map[Reason]uint64{DHCPRelay: 1, NeighborRate: 5000} })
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
		read(50, 60, 60, 70, 3, 4)
		n.want("after single bursts and a new flow", 0, 0, "")
		read(5, 6, 7)
		n.want("after lasting drops", 1, 1, "ForwardedTrafficDropped")
		if ForOlderCommands(n.Trace(n.t.Context(), n.a)) == nil {
			n.t.Error("an older trace command learns nothing")
		}
	})
}
