// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"flag"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

var update = flag.Bool("update", false, "write the golden files anew")

// testNode has the Filters of a daemon that has just started.
type testNode struct {
	*Filters
	t      *testing.T
	leases map[string]netip.Addr // by IfName
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{t: t, leases: maps.Clone(testLeases)}
	leaseOf := func(a state.Attachment) (dhcp.Lease, bool) {
		addr, ok := n.leases[a.IfName]
		return dhcp.Lease{Addr: netip.PrefixFrom(addr, 24)}, ok
	}
	ports := state.Ports{Records: cnitest.NewStore(t), LeaseOf: leaseOf, HasKeeper: func(string) bool { return true }}
	ports.NodesOf = func(state.Attachment) *state.NodeAddresses {
		return &state.NodeAddresses{MACs: []string{"02:00:00:00:ff:01"}, OnVLAN: []netip.Addr{netip.MustParseAddr("192.0.2.250")}}
	}
	log := slog.New(slog.DiscardHandler)
	n.Filters = New(ports, podif.NewDevices(nil, ports.Records, nil, nil, log), log)
	return n
}

// put stores attachments as live ones.
func (n *testNode) put(all ...state.Attachment) {
	n.t.Helper()
	for _, a := range all {
		a.State = state.Live
		if err := n.ports.Records.Put(a.Key(), a); err != nil {
			n.t.Fatal(err)
		}
	}
}

// TestGoldenRules compares the rules of each kind of attachment with its file in testdata.
func TestGoldenRules(t *testing.T) {
	for name, all := range kinds {
		n := newTestNode(t)
		n.put(all...)
		l := links{podEnd: "net1", siblings: map[string]int{"net2": 12}, guests: map[string]int{"net2": 22}, nodeEnds: map[string]int{"net2": 32}}
		if all[0].IsPassthrough() {
			l = links{}
		}
		got := textOf(rulesOf(n.ports.Of(all[0]), l))
		path := filepath.Join("testdata", name+".golden")
		if *update {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
			t.Errorf("%s (%v; -update writes it) (-want +got):\n%s", path, err, diff)
		}
	}
}
