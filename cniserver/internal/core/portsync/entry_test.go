// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portsync

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry/entrytest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// testNode has one attachment of a VM, and its pod.
type testNode struct {
	*Syncer
	t           *testing.T
	a           state.Attachment
	lease       dhcp.Lease
	hasKeeper   bool
	annotations map[string]string
	log         strings.Builder
}

// newTestNode returns a node that keeps the lease of 192.0.2.7 for a guest, and has written the entry.
func newTestNode(t *testing.T) *testNode {
	pod := cnitest.Launcher("vm", 0, "")
	n := &testNode{t: t, lease: cnitest.Lease("192.0.2.7"), hasKeeper: true, annotations: pod.Annotations}
	n.lease.Acquired = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	n.lease.Expires = n.lease.Acquired.Add(time.Hour)
	n.a = state.Attachment{
		State: state.Live, ContainerID: "sandbox", IfName: "net1", Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID,
		OnNetwork:  state.OnNetwork{NADKey: "ns/lan", Network: "lan", MAC: "02:00:00:00:00:07"},
		Endpoint:   state.Endpoint{VM: "vm1", Answered: true},
		Addressing: state.Addressing{IPv6: &state.IPv6{}},
	}
	records := cnitest.NewStore(t)
	events := prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"type", "reason"})
	n.Syncer = &Syncer{
		Ports: state.Ports{
			Records:   records,
			LeaseOf:   func(state.Attachment) (dhcp.Lease, bool) { return n.lease, n.lease.Addr.IsValid() },
			HasKeeper: func(string) bool { return n.hasKeeper },
		},
		Pods: podapi.NewWriter(podapi.NewReader(cnitest.Pods{pod}, "", ""), records, time.Time.UTC, events, slog.New(slog.NewTextHandler(&n.log, nil))),
	}
	n.sync(NewLease)
	return n
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// sync stores the attachment, syncs its entry, and describes what the pod has then.
func (n *testNode) sync(news News) string {
	n.t.Helper()
	n.must(n.Ports.Records.Put(n.a.Key(), n.a))
	_, err := n.syncEntry(n.t.Context(), n.a, news)
	n.must(err)
	e, exists, err := podnet.EntryIn(n.annotations[podnet.Annotation], n.a.NADKey)
	n.must(err)
	if !exists {
		return "none"
	}
	return fmt.Sprintf("%s %v until %d", e.DHCP.State, e.Addrs, e.DHCP.Expires.Hour())
}

func (n *testNode) renew() {
	n.lease.Acquired = n.lease.Acquired.Add(time.Hour)
	n.lease.Expires = n.lease.Expires.Add(time.Hour)
}

func (n *testNode) loseLease() { n.lease = dhcp.Lease{} }

func (n *testNode) loseKeeper() { n.hasKeeper = false }

func (n *testNode) loseEntry() { clear(n.annotations) }

func (n *testNode) getIPv6() {
	n.a.IPv6 = &state.IPv6{Addrs: []netip.Prefix{netip.MustParsePrefix("2001:db8::7/64")}}
}

func (n *testNode) awaitMigration() { n.a.Watched = &state.GuestPort{Awaited: true} }

// learn has the controller learn 192.0.2.9 from a guest whose port the node has opened.
func (n *testNode) learn() {
	n.a.Answered = false
	n.a.Watched = &state.GuestPort{}
	n.a.Watched.State.Chooses = true
	n.a.Watched.State.Published.State = podnet.StateOpen
	n.annotations[podnet.Annotation] = `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp","ip_addresses":["192.0.2.9/24"],"dhcp":{"state":"bound"}}}`
}

func (n *testNode) leave() { n.a.State = state.Leaving }

func (n *testNode) getNewerSandbox() {
	newer := state.Add{Attachment: n.a}
	newer.ContainerID = "newer"
	_, err := n.Ports.Records.Create(&newer)
	n.must(err)
}

func TestSyncEntry(t *testing.T) {
	type node = *testNode
	type events = []func(node)
	for name, test := range map[string]struct {
		events events
		news   News
		want   string
	}{
		"renewal":                            {events{node.renew}, NewLease, "bound [192.0.2.7/24] until 2"},
		"short renewal stays unwritten":      {events{node.renew, node.getIPv6}, SameLease, "bound [192.0.2.7/24 2001:db8::7/64] until 1"},
		"lost lease":                         {events{node.loseLease}, SameLease, "lost [] until 0"},
		"lost entry":                         {events{node.loseEntry, node.getIPv6}, SameLease, "bound [192.0.2.7/24 2001:db8::7/64] until 1"},
		"unknown lease has not ended":        {events{node.loseLease, node.loseKeeper, node.getIPv6}, SameLease, "bound [192.0.2.7/24 2001:db8::7/64] until 1"},
		"unknown lease and lost entry":       {events{node.loseLease, node.loseKeeper, node.loseEntry}, SameLease, "none"},
		"learned address survives":           {events{node.learn}, SameLease, "bound [192.0.2.9/24] until 0"},
		"learned address beats an open port": {events{node.learn}, NewLease, "bound [192.0.2.9/24] until 0"},
		"target keeps what was copied":       {events{node.awaitMigration, node.loseLease, node.getIPv6}, SameLease, "bound [192.0.2.7/24] until 1"},
		"removed attachment":                 {events{node.leave, node.loseEntry}, NewLease, "none"},
		"replaced attachment":                {events{node.getNewerSandbox, node.loseEntry}, NewLease, "none"},
	} {
		n := newTestNode(t)
		for _, happen := range test.events {
			happen(n)
		}
		if got := n.sync(test.news); got != test.want {
			t.Errorf("%s: the entry is %q, want %q", name, got, test.want)
		}
	}
}

func TestSyncLeavesTheControllersFields(t *testing.T) {
	const answered = `{"ns/lan":{"mac_address":"02:00:00:00:00:07","ipam_mode":"dhcp","later":1,"migration":{"yielded_to":"target"},
		"adoption":{"granted":[{"address":"192.0.2.8/24"}]},"admission":{"admitted":["02:00:00:00:00:09"]},
		"port_problems":{"problems":[{"reason":"PortNotBound"}]},"port_record":{"network":"lan"}}}`
	noOccasion := func(_, _ entrytest.Values) map[entry.Occasion]bool { return nil }
	n := newTestNode(t)
	n.annotations[podnet.Annotation] = answered
	n.sync(NewLease)
	n.getIPv6()
	n.sync(SameLease)
	now := n.annotations[podnet.Annotation]
	if paths := entrytest.ForeignChanges(entry.Node, answered, now, noOccasion); len(paths) > 0 || now == answered {
		t.Errorf("the node daemon has changed %v: %s", paths, now)
	}
}

func TestExpiryIsNotBlamedOnAnotherClient(t *testing.T) {
	for _, isNews := range []bool{true, false} {
		n := newTestNode(t)
		n.loseLease()
		n.HasLeaseNews = func(string) bool { return isNews }
		n.must(n.RepairEntry(t.Context(), n.a))
		if n.IsEntryWrong(n.a, n.annotations[podnet.Annotation]) {
			t.Error("the entry still has the address")
		}
		if hasEvent := strings.Contains(n.log.String(), podevent.PodNetworksRestored); hasEvent == isNews {
			t.Errorf("the loss is news: %v, but the Events are %q", isNews, n.log.String())
		}
	}
}
