// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestGivenLeaseFollowsMigration(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lease := dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.10/24"), GuestIdentity: "0c0161ff", Expires: now.Add(time.Hour)}
	source, _ := watcher.Migrated(now, podnet.StateBound, lease).Next(now, watcher.Nak{Addr: lease.Addr.Addr()})
	target := MigratedState(now, nil, GuestEntry(state.Attachment{}, source.Publication()), time.Time.UTC)
	if got := target.Renewal.GivenUntil; !got.Equal(lease.Expires) {
		t.Errorf("on the target, the given lease ends at %v, want %v", got, lease.Expires)
	}
}
