// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func (f *followed) updateDetour(context.Context, state.Attachment, netip.Prefix) bool {
	f.noting.Lock()
	defer f.noting.Unlock()
	f.detourChecks = append(f.detourChecks, int(time.Since(f.began).Seconds()))
	return false
}

// TestDetourChecksSlowDown also checks that a guest's frames can cause only one check a second.
func TestDetourChecksSlowDown(t *testing.T) {
	var nic state.Attachment
	nic.Namespace, nic.Pod, nic.State, nic.MAC = "ns", "vm", state.Live, "02:00:00:00:00:01"
	nic.Watched = &state.GuestPort{State: watcher.State{Phase: podnet.StateBound}}
	sibling := nic
	sibling.NADKey, sibling.IfName = "ns/lan", "net1"
	nic.NADKey, nic.IfName = "ns/lan/1", "net2"
	runPorts(t, func(p *guestPort) { p.record = nic }, func(f *followed) {
		f.leaseOf = func(state.Attachment) (dhcp.Lease, bool) { return cnitest.Lease("192.0.2.10"), true }
		for key, a := range map[string]state.Attachment{"vm": nic, sibling.Key(): sibling} {
			if err := f.attachments.Put(key, a); err != nil {
				t.Error(err)
			}
		}
		for range 5 {
			f.handleSighting(watcher.Request{})
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(200 * time.Second)
		f.noting.Lock()
		defer f.noting.Unlock()
		if want := []int{0, 1, 2, 4, 8, 16, 32, 64, 124, 184}; !slices.Equal(f.detourChecks, want) {
			t.Errorf("got checks in the seconds %v, want %v", f.detourChecks, want)
		}
	})
}
