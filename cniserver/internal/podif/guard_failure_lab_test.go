// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// repair runs a Repair of the first of some live attachments.
func repair(t *testing.T, all ...state.Attachment) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	store, err := state.Open(t.TempDir(), log)
	if err != nil {
		t.Fatal(err)
	}
	for i := range all {
		a := &all[i]
		a.State = state.Live
		a.ContainerID = "sandbox"
		a.MAC = "02:00:00:00:00:01"
		if err := store.Put(a.Key(), *a); err != nil {
			t.Fatal(err)
		}
	}
	noLease := func(state.Attachment) (dhcp.Lease, bool) { return dhcp.Lease{}, false }
	if err := NewGuard(nil, store, noLease, nil, log).Repair(all[0]); err != nil {
		t.Fatal(err)
	}
}

func TestRepairLoosensReversePathFilter(t *testing.T) {
	const setting = "/proc/sys/net/ipv4/conf/net1/rp_filter"
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	a.NADKey = "default/lan/1"
	sibling := a
	sibling.IfName = "net0"
	sibling.NADKey = "default/lan"
	cnitest.RunIP(t, "link add net0 type veth")
	if err := os.WriteFile(setting, []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	repair(t, a, sibling)
	if value, err := os.ReadFile(setting); string(value) != "2\n" {
		t.Errorf("rp_filter is %q (%v), want 2", value, err)
	}
}

func TestRepairRemovesFormerSourceFilter(t *testing.T) {
	leased, adopted := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	a := cnitest.EnterPod(t, 1500, 0)
	a.HostIfName = "other"
	a.VM = "vm1"
	a.Adoption = &podnet.Adoption{}
	a.LeaveDHCPToGuest()
	if err := withNetns(a, func(netns *Netns) error { return installRules(a, netns, sourceFilterSuffix, sourceRules(leased)) }); err != nil {
		t.Fatal(err)
	}
	repair(t, a)
	if !maySendFrom(t, a.IfName, adopted) {
		t.Error("the guest is still restricted to its former lease")
	}
}
