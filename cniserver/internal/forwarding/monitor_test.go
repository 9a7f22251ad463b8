// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package forwarding

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// testNode is a Monitor whose attachments all have the same lease and the same counter.
type testNode struct {
	*Monitor
	t       *testing.T
	dropped atomic.Uint64

	eventsMu sync.Mutex
	events   []string
}

func newTestNode(t *testing.T, attachments ...state.Attachment) *testNode {
	log := slog.New(slog.DiscardHandler)
	store, err := state.Open(t.TempDir(), log)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range attachments {
		if err := store.Put(a.Key(), a); err != nil {
			t.Fatal(err)
		}
	}
	n := &testNode{t: t}
	n.Monitor = NewMonitor(Config{
		Attachments: store,
		Log:         log,
		Lease: func(state.Attachment) (dhcp.Lease, bool) {
			return dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.7/24")}, true
		},
		Count: func(_ context.Context, macs []net.HardwareAddr) (counts []uint64, _ error) {
			for range macs {
				counts = append(counts, n.dropped.Load())
			}
			return counts, nil
		},
		Event: func(_ context.Context, a state.Attachment, _, _, message string) {
			n.eventsMu.Lock()
			defer n.eventsMu.Unlock()
			n.events = append(n.events, a.Pod+": "+message)
		},
	})
	return n
}

// wantEvents checks that there are count Events so far, and that each has the text.
func (n *testNode) wantEvents(when string, count int, text string) {
	n.t.Helper()
	synctest.Wait()
	n.eventsMu.Lock()
	defer n.eventsMu.Unlock()
	if len(n.events) != count || strings.Count(strings.Join(n.events, "\n"), text) != count {
		n.t.Errorf("%s: got the Events %q, want %d with %q", when, n.events, count, text)
	}
}

func attachment(pod, ifname string) state.Attachment {
	return state.Attachment{State: state.Live, Namespace: "edge", Pod: pod, ContainerID: pod, IfName: ifname}
}

func TestEventForSentPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := attachment("vpn", "net1")
		n := newTestNode(t, a)
		go n.Run(t.Context())
		const item = "namespaces: ['edge'], subnets: [192.0.2.0/24], privileges: {routedPrefixes: [172.17.3.0/24]}"
		for minute := range 12 {
			n.NoteSent(a.Key(), netip.MustParseAddr("172.17.3.4"))
			n.wantEvents(fmt.Sprint("in minute ", minute), 1+minute/11, item)
			time.Sleep(time.Minute)
		}
		if got := n.Trace(t.Context(), a); got == nil || got.Source.String() != "172.17.3.4" {
			t.Errorf("trace gets %+v while packets are dropped", got)
		}
		time.Sleep(eventInterval)
		if got := n.Trace(t.Context(), a); got != nil {
			t.Errorf("trace gets %+v long after the last packet", got)
		}
	})
}

func TestEventForReceivedPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, attachment("router", "net1"), attachment("router", "net2"), attachment("plain", "net1"))
		go n.Run(t.Context())
		read := func(counts ...uint64) {
			for _, count := range counts {
				n.dropped.Store(count)
				time.Sleep(countInterval)
				synctest.Wait()
			}
		}
		read(50, 60, 60, 70, 3, 4)
		n.wantEvents("after single bursts and a new flow", 0, "router: ")
		read(5, 6, 7)
		n.wantEvents("after lasting drops", 2, "router: ")
	})
}

func TestSources(t *testing.T) {
	grant := &podnet.ApplianceGrant{}
	grant.RoutedPrefixes = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001:db8:9::/48")}
	for name, c := range map[string]struct {
		phase, ipv6, want string
	}{
		"bound":             {podnet.StateBound, "2001:db8::5/128", "[192.0.2.0/24 2001:db8::/64 10.0.0.0/8 2001:db8:9::/48]"},
		"open":              {podnet.StateOpen, "2001:db8::5/64", "[2001:db8::/64 2001:db8:9::/48]"},
		"link-local, alone": {podnet.StateBound, "fe80::5/64", "[192.0.2.0/24 10.0.0.0/8]"},
	} {
		a := attachment("router", "net1")
		a.VM, a.Watched = "router", &state.GuestPort{State: watcher.State{Phase: c.phase}}
		a.IPv6 = &state.IPv6{Addrs: []netip.Prefix{netip.MustParsePrefix(c.ipv6)}}
		a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: grant}}
		if got := fmt.Sprint(newTestNode(t, a).Sources(a.Key())); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
