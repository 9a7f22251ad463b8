// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"os"
	"slices"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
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
	l := frameInterpreter{mac: guestMAC()}
	l.interpretFrame(start(), request, false)
	got, ok := l.interpretFrame(start(), reply, true).(Ack)
	if !ok || got.Lease.Addr.String() != "192.0.2.77/24" || got.Lease.Ignored != nil {
		t.Errorf("hear(ACK) = %+v, want a lease of 192.0.2.77/24", got)
	}
}

func TestGuestLeaseHasRoutes(t *testing.T) {
	request, reply := overloadedExchange(t)
	l := frameInterpreter{mac: guestMAC()}
	l.interpretFrame(start(), request, false)
	ack, _ := l.interpretFrame(start(), reply, true).(Ack)
	if len(ack.Lease.Routes) == 0 {
		t.Fatalf("hear(ACK) = %+v, want static routes", ack)
	}
	renewal := dhcp.Lease{Addr: ack.Lease.Addr}
	if got := withMissingOptionsFrom(renewal, ack.Lease).Routes; !slices.Equal(got, ack.Lease.Routes) {
		t.Errorf("routes after a renewal without routing options = %v, want the old ones", got)
	}
	renewal.Gateway = addr("192.0.2.1")
	if got := withMissingOptionsFrom(renewal, ack.Lease).Routes; got != nil {
		t.Errorf("routes after a renewal with only a router = %v, want none", got)
	}
}

func TestLateDiscoverHidesNoAck(t *testing.T) {
	l := frameInterpreter{mac: guestMAC()}
	l.interpretFrame(start(), toServer(dhcpv4.MessageTypeRequest, 7), false)
	l.interpretFrame(start(), toServer(dhcpv4.MessageTypeDiscover, 7), false)
	got := l.interpretFrame(start(), fromServer(dhcpv4.MessageTypeAck, 7), true)
	if _, ok := got.(Ack); !ok {
		t.Errorf("the ACK shows %+v, want a lease", got)
	}
}

func TestRequestsOfTheNodeOpenNoPort(t *testing.T) {
	l := frameInterpreter{mac: guestMAC()}
	for _, frame := range [][]byte{
		ether.Replayed.AddTo(toServer(dhcpv4.MessageTypeDiscover, 1)),
		ether.Replayed.AddTo(toServer(dhcpv4.MessageTypeRequest, 2)),
		ether.OnBehalf.AddTo(toServer(dhcpv4.MessageTypeRequest, 3)),
	} {
		if got := l.interpretFrame(start(), frame, false); got != nil {
			t.Errorf("the node's request counts as the guest's %T", got)
		}
	}
	if got := l.interpretFrame(start(), fromServer(dhcpv4.MessageTypeNak, 3), true); got != nil {
		t.Errorf("the NAK to the node counts as %T", got)
	}
	if _, ok := l.interpretFrame(start(), fromServer(dhcpv4.MessageTypeAck, 2), true).(Ack); !ok {
		t.Error("the ACK to a replayed request doesn't count")
	}
	if _, ok := l.interpretFrame(start(), ether.OnBehalf.AddTo(toServer(dhcpv4.MessageTypeRelease, 4)), false).(Release); !ok {
		t.Error("a guest can hide its RELEASE with the mark")
	}
}

// TestDisguisedLeaseEnd checks that a port follows a RELEASE or DECLINE in each form that a server accepts.
func TestDisguisedLeaseEnd(t *testing.T) {
	for _, m := range []move{{kind: dhcpv4.MessageTypeRelease, ciaddr: 10}, {kind: dhcpv4.MessageTypeDecline, wanted: 10}} {
		frames := map[string][]byte{}
		for name, encoding := range map[string]byte{"plain": plainly, "second type": withSecondType, "type in the file field": typeInFileField, "cut option": withCutOption} {
			encoded := m
			encoded.encoding = encoding
			frames[name] = udp(guestMAC(), 68, 67, encoded.payload())
		}
		frames["long UDP length"] = udp(guestMAC(), 68, 67, m.payload())
		frames["long UDP length"][14+20+4]++
		m.extras = otherChaddr
		frames["another chaddr"] = udp(guestMAC(), 68, 67, m.payload())
		for name, frame := range frames {
			g := newGame(t, dnsmasq, false)
			g.pass(frame, false)
			if g.state.Lease.Addr.IsValid() && !g.state.Void {
				t.Errorf("%s, %s: the port still counts on the lease of %s", m.kind, name, g.state.Lease.Addr)
			}
		}
	}
}
