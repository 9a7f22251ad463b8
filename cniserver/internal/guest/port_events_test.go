// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestEventsNameFurtherMACAsData(t *testing.T) {
	mac := net.HardwareAddr{0, 0, 0x5e, 0, 1, 7}
	for _, seen := range []watcher.Sighting{watcher.ForeignMAC{MAC: mac}, watcher.VirtualARP{MAC: mac}} {
		p := &guestPort{state: watcher.Migrated(time.Now(), podnet.StateOpen, dhcp.Lease{})}
		p.applySighting(time.Now(), seen)
		if events := p.todo.events; len(events) != 1 || events[0].MAC != mac.String() {
			t.Errorf("%T: got the Events %+v, want one about %s", seen, events, mac)
		}
	}
}
