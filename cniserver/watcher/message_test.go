// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"os"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// overloadedExchange returns a REQUEST, and a captured ACK of dhcpd with option 52 and without End.
func overloadedExchange(t testing.TB) (request, reply []byte) {
	t.Helper()
	payload, err := os.ReadFile("../../dhcp/testdata/dhcpd-36-routes.bin")
	if err != nil {
		t.Fatal(err)
	}
	request = toServer(dhcpv4.MessageTypeRequest, 0, dhcpv4.WithTransactionID(dhcpv4.TransactionID(payload[4:])))
	return request, udp(serverMAC(), 67, 68, payload)
}

func TestHearOverloadedReply(t *testing.T) {
	request, reply := overloadedExchange(t)
	l := listener{mac: guestMAC()}
	l.hear(start(), request, false)
	got, ok := l.hear(start(), reply, true).(Ack)
	if !ok || got.Lease.Addr.String() != "192.0.2.77/24" || got.Lease.Ignored != nil {
		t.Errorf("hear(ACK) = %+v, want a lease of 192.0.2.77/24", got)
	}
}
