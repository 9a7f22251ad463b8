// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestEndOfLeaseOnVirtualFunction tells a lease without end from an expired one, whose renewal the node may have missed.
func TestEndOfLeaseOnVirtualFunction(t *testing.T) {
	lease := cnitest.Lease("192.0.2.10")
	published := watcher.Publication{State: podnet.StateOpen, Addr: lease.Addr, Server: lease.Server, Renewal: podnet.GuestRenewal{Identity: "ff"}}
	for hasExpired, want := range map[bool]string{false: leaseend.Never, true: leaseend.Unknown} {
		a := state.Attachment{OnNetwork: state.OnNetwork{MAC: lease.HardwareAddr.String()}}
		a.Device = &state.Device{}
		a.Watched = &state.GuestPort{State: watcher.NewState(time.Unix(1e9, 0))}
		a.Watched.State.Void = hasExpired
		if got := leaseend.Of(GuestEntry(a, published), true).Kind; got != want {
			t.Errorf("expired %v: the end is %q, want %q", hasExpired, got, want)
		}
	}
}
