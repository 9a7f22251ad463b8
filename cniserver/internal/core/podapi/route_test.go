// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRouteToServerMigrates(t *testing.T) {
	router := netip.MustParseAddr("192.0.2.253")
	toServer := dhcp.Route{Dst: netip.MustParsePrefix("203.0.113.0/24"), Gateway: router}
	port := watcher.State{Phase: podnet.StateBound, Lease: dhcp.Lease{
		Addr:   netip.MustParsePrefix("192.0.2.10/24"),
		Server: netip.MustParseAddr("203.0.113.67"),
		Routes: []dhcp.Route{{Dst: netip.MustParsePrefix("198.51.100.0/24"), Gateway: router}, toServer},
	}}
	var a state.Attachment
	a.MAC = "02:00:00:00:00:01"
	for migration := range 2 {
		entry := GuestEntry(a, port.Publication())
		port = MigratedState(time.Now(), a.HardwareAddr(), entry, time.Time.UTC)
		if !slices.Equal(port.Lease.Routes, []dhcp.Route{toServer}) {
			t.Fatalf("routes after migration %d = %v, want %v", migration+1, port.Lease.Routes, toServer)
		}
	}
}
