// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package ipv6

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestMain gives the tests a network namespace of their own, because the filters write nftables rules on the node too.
func TestMain(m *testing.M) { lab.Main(m) }

// TestOrphanedLease checks that port and annotation keep the IPv4 address of a lease whose record is lost.
func TestOrphanedLease(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	log := slog.New(slog.DiscardHandler)
	db := cnitest.StartSwitchDatabase(t)
	// The port is a former daemon's, so it exists before the Switch connects. The Switch would learn of a later change by
	// ovs-vsctl only some time after that command has returned.
	db.Vsctl(t, "add-port", "br-int", "c_0", "--", "set", "Interface", "c_0", "external_ids:ip_addresses=192.0.2.7/24",
		"external_ids:sandbox=c", "external_ids:pod-if-name=net1", "external_ids:iface-id=ns.lan_ns_p")
	sw, err := vswitch.New(string(db), "node", "plugin", nil, log)
	must(err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = sw.Run(ctx) })
	keeper, err := dhcp.NewKeeper(dhcp.KeeperConfig{Dir: t.TempDir(), Log: log})
	must(err)

	a := cnitest.EnterPod(t, 1500, 0)
	a.State, a.ContainerID, a.HostIfName = state.Live, "c", "c_0"
	a.Namespace, a.Pod, a.UID = "ns", "p", "p"
	a.NADKey, a.MAC = "ns/lan", "02:00:00:00:00:07"
	a.IPv6 = &state.IPv6{Mode: podnet.IPv6SLAAC}
	lease := cnitest.Lease("192.0.2.7")
	cnitest.RunIP(t, "addr add", lease.Addr, "dev net1")
	records := cnitest.NewStore(t)
	must(records.Put(a.Key(), a))
	pod := cnitest.Launcher("p", 0, "")
	pods := podapi.NewWriter(podapi.NewReader(cnitest.Pods{pod}, "", "cluster"), records, keeper.WallClock, nil, log)
	must(pods.PublishAddress(ctx, &state.Add{Attachment: a, Lease: lease}))
	syncer := &portsync.Syncer{Switch: sw, Pods: pods, Reconciler: reconcile.New(records, log), Log: log}
	manager := leases.NewManager(leases.Config{Sync: syncer.SyncEventually, Keeper: keeper, Attachments: records, Pods: pods, Switch: sw, Log: log})
	syncer.Ports = state.Ports{Records: records, LeaseOf: manager.Get, HasKeeper: keeper.Holds}
	syncer.Filters = filter.New(syncer.Ports, nil, log)
	syncer.Reconciler.Register(syncer.Checks()...)
	running.Go(func() { _ = syncer.Reconciler.Run(ctx) })

	want := []netip.Prefix{lease.Addr, netip.MustParsePrefix("2001:db8::7/64")}
	check := func(when string) {
		t.Helper()
		poll.Eventually(t, func() error {
			syncer.Reconciler.Survey()
			onPort := strings.Trim(db.Vsctl(t, "--if-exists", "get", "Interface", "c_0", "external_ids:ip_addresses"), `"`)
			if onPort != strings.Join(podnet.Texts(want), ",") {
				return fmt.Errorf("%s: the port has %s, want %v", when, onPort, want)
			}
			return nil
		})
		e, _, err := pods.Annotation().Entry(pod, a.NADKey)
		if err != nil || !slices.Equal(e.Addrs, want) {
			t.Errorf("%s: the annotation has %v (%v), want %v", when, e.Addrs, err, want)
		}
	}
	tracker := NewTracker(records, pods, sw, manager, nil, syncer.Sync, nil, log)
	must(tracker.publishAddresses(ctx, a, &state.IPv6{Mode: podnet.IPv6SLAAC, Addrs: want[1:]}))
	check("after a change of IPv6 addresses")

	db.Vsctl(t, "remove", "Interface", "c_0", "external_ids", "ip_addresses")
	a, _ = records.Get(a.Key())
	must(manager.Resume(ctx, a))
	check("after the lease is resumed")
}
