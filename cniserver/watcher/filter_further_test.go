// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

func TestFilterIgnoresFurtherMACs(t *testing.T) {
	further := []net.HardwareAddr{{2, 0, 0, 0, 7, 1}, {0, 0, 0x5e, 0, 1, 51}}
	vm, err := bpf.NewVM(slices.Concat(dropFrom(further), filterFromGuest(Port{MAC: guestMAC()}, allClasses)))
	if err != nil {
		t.Fatal(err)
	}
	foreign := []net.HardwareAddr{{2, 0, 0, 0, 7, 2}, {2, 0, 0, 1, 7, 1}, {0, 0, 0x5e, 0, 1, 52}}
	for i, source := range slices.Concat(further, foreign) {
		frame := make([]byte, frameHead)
		copy(frame[6:], source)
		kept, err := vm.Run(frame)
		if wantKept := i >= len(further); err != nil || (kept > 0) != wantKept {
			t.Errorf("of a frame from %s, the filter keeps %d bytes with the error %v", source, kept, err)
		}
	}
}

func TestFilterIgnoresOtherClients(t *testing.T) {
	agent := netip.MustParseAddrPort("192.0.2.1:67")
	for _, ignores := range []bool{false, true} {
		vm, err := bpf.NewVM(filterFromGuest(Port{MAC: guestMAC(), IgnoresOtherClients: ignores}, allClasses))
		if err != nil {
			t.Fatal(err)
		}
		for _, client := range []net.HardwareAddr{guestMAC(), {2, 0, 0, 0, 7, 1}} {
			message := dhcpv4.DHCPv4{ClientHWAddr: client}
			kept, err := vm.Run(ether.UDPFrame(guestMAC(), ether.Broadcast(), agent, agent, message.ToBytes()))
			if wantKept := !ignores || slices.Equal(client, guestMAC()); err != nil || (kept > 0) != wantKept {
				t.Errorf("with IgnoresOtherClients %t, the filter keeps %d bytes of a message for %s, with the error %v", ignores, kept, client, err)
			}
		}
	}
}
