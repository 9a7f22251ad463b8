// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestReleaseLeavesGuestItsTraffic has a guest adopt an address, so that the node releases the ADD's lease. If that frame had the
// guest's MAC address, the physical bridge would send the guest's traffic to the node's own port.
func TestReleaseLeavesGuestItsTraffic(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setPortSecurity("lan", "default", "Enforce", "ranges: [{addresses: 10.1.192.20, subnet: 10.1.192.0/24}]", "adoption: {enabled: true}")
	v := w.startImported(w.importedMachine("default", "db"), 0)
	server := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, stationMAC(1), w.Lab.Phys.Gateway)
	v.useAddress(w.hostPrefix(20))

	const headers = 14 + 20 + 8
	deadline := time.Now().Add(waitTimeout)
	for frame := w.receive(server, deadline); frame != nil; frame = w.receive(server, deadline) {
		m, err := dhcpv4.FromBytes(frame[min(headers, len(frame)):])
		if err != nil || m.MessageType() != dhcpv4.MessageTypeRelease {
			continue
		}
		if source := frame[6:12]; bytes.Equal(source, v.mac) || !bytes.Equal(m.ClientHWAddr, v.mac) {
			t.Errorf("the RELEASE is from %x and for %s, and the guest has %s", source, m.ClientHWAddr, v.mac)
		}
		return
	}
	t.Error("the server got no RELEASE")
}
