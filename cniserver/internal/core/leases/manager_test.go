// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A new sandbox takes the lease away from the old one, whose DEL may come late. The old one must not ask for it again.
func TestReplacedIsNotOrphaned(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	keeper, err := dhcp.NewKeeper(dhcp.KeeperConfig{Dir: t.TempDir(), Log: log})
	if err != nil {
		t.Fatal(err)
	}
	attachments, err := state.Open(t.TempDir(), log)
	if err != nil {
		t.Fatal(err)
	}
	m := &Manager{keeper: keeper, attachments: attachments, hooks: &hooks.None().Add}
	old := state.Attachment{State: state.Live, Sequence: 1, ContainerID: "old", IfName: "net1", Namespace: "ns", Pod: "p"}
	next := old
	next.Sequence, next.ContainerID = 2, "next"
	for _, a := range []state.Attachment{old, next} {
		if err := attachments.Put(a.Key(), a); err != nil {
			t.Fatal(err)
		}
		if !m.HasLeaseWithoutKeeper(a) {
			t.Errorf("sandbox %s is the newest and has no lease, but is not orphaned", a.ContainerID)
		}
	}
	if m.HasLeaseWithoutKeeper(old) {
		t.Error("the replaced sandbox is orphaned")
	}
}

func TestInherit(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	expires, server := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC), addr("10.1.0.2")
	a := &state.Add{Attachment: state.Attachment{OnNetwork: state.OnNetwork{MAC: mac.String()}}, HWAddr: mac, Guest: state.Guest{SourcePod: "launcher", Entry: podnet.Entry{
		MAC: mac, Addrs: []netip.Prefix{prefix("10.1.0.5/24")}, Gateways: []netip.Addr{addr("10.1.0.1")},
		DHCP: podnet.DHCPStatus{State: podnet.StateOpen, Expires: expires, Server: server, Source: addr("10.1.0.9")},
	}}}
	same := func(t time.Time) time.Time { return t }
	if err := inheritLeaseFromMigrationSource(a, expires.Add(-time.Hour), same); err != nil {
		t.Fatal(err)
	}
	want := dhcp.Lease{Addr: prefix("10.1.0.5/24"), Gateway: addr("10.1.0.1"), Server: server, Expires: expires, HardwareAddr: mac}
	if diff := cmp.Diff(want, a.Lease, cnitest.CmpAddrs); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(a.Guest.Entry, podapi.GuestEntry(a.Attachment, a.MigratedState.Published), cnitest.CmpAddrs, cmp.FilterPath(func(p cmp.Path) bool {
		return p.String() == "Role" || p.String() == "IPAMMode"
	}, cmp.Ignore())); diff != "" {
		t.Errorf("the entry is not that of the source (-source +target):\n%s", diff)
	}
	a.Guest.Entry = podnet.Entry{MAC: mac}
	var f *cnierr.Error
	if err := inheritLeaseFromMigrationSource(a, expires, same); !errors.As(err, &f) || f.Code != types.ErrTryAgainLater {
		t.Errorf("a source without an address: got error %v", err)
	}
	a.Guest = state.Guest{}
	if err := inheritLeaseFromMigrationSource(a, expires, same); err != nil || a.MigratedState.Phase != podnet.StateOpen || a.Lease.Addr.IsValid() {
		t.Errorf("a guest of another cluster: state %+v, error %v", a.MigratedState, err)
	}
}
