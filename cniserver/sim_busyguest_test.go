// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

func TestBusyGuestKeepsRefusedAddressAfterDiscover(t *testing.T) {
	simulateAnsweredGuest(t, "answered by OVN", func(u leaseUser) {
		u.awaitRefusal()
		time.Sleep(time.Minute)
		undo := u.host.Discard(func(frame []byte) bool { return dhcpIn(simnet.Frame{Bytes: frame}) == nil })
		u.host.SendDHCP(dhcpv4.MessageTypeDiscover, netip.IPv4Unspecified())
		time.Sleep(time.Second)
		undo()
		time.Sleep(time.Minute)
		u.checkNeverCutOff()
	})
}
