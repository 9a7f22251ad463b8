// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestWhatTheNextDaemonAnnounces(t *testing.T) {
	leased := netip.MustParsePrefix("192.0.2.10/24")
	entry := podnet.Entry{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Addrs: []netip.Prefix{leased}, DHCP: podnet.DHCPStatus{State: podnet.StateBound}}
	for name, test := range map[string]struct {
		stored    []netip.Addr
		announces bool
	}{
		"record of an older version": {nil, false},
		"announced address":          {[]netip.Addr{leased.Addr()}, false},
		"first address":              {[]netip.Addr{}, true},
		"changed address":            {[]netip.Addr{leased.Addr().Next()}, true},
	} {
		t.Run(name, func(t *testing.T) {
			a := state.Attachment{State: state.Live, ContainerID: "sandbox", IfName: "net1", Announced: test.stored}
			a.MAC = entry.MAC.String()
			records := reopenedWith(t, a)
			n := New(records, nil, nil, nil, func(state.Attachment) podnet.Entry { return entry })
			if pending := n.pendingAfterAdd(a); len(pending) > 0 != test.announces {
				t.Errorf("the pending announcements are %v", pending)
			}
			if err := n.updateRecord(t.Context(), a); err != nil {
				t.Fatal(err)
			}
			updated, _ := records.Get(a.Key())
			if n.isRecordStale(updated) || slices.Contains(updated.Announced, leased.Addr()) == test.announces {
				t.Errorf("the record lists %v", updated.Announced)
			}
		})
	}
}

// reopenedWith writes a record to disk, and returns what the next daemon reads.
func reopenedWith(t *testing.T, a state.Attachment) *state.Store {
	t.Helper()
	dir := t.TempDir()
	open := func() *state.Store {
		records, err := state.Open(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return records
	}
	if err := open().Put(a.Key(), a); err != nil {
		t.Fatal(err)
	}
	return open()
}
