// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// TestOverriddenServer has a reply that names another server than the port's, after a message of the guest.
func TestOverriddenServer(t *testing.T) {
	const known, named, sender = "192.0.2.3", "192.0.2.20", "192.0.2.2"
	override := option(dhcpv4.OptionRelayAgentInformation, 11, 4, 192, 0, 2, 20)
	circuitID := option(dhcpv4.OptionRelayAgentInformation, 1, 1, 11)
	identifier := option(dhcpv4.OptionServerIdentifier, 192, 0, 2, 20)
	relayed, direct := fromServer(dhcpv4.MessageTypeAck, 7, identifier, viaRelay), fromServer(dhcpv4.MessageTypeAck, 7, identifier)
	for _, c := range []struct {
		name           string
		earlier, reply []byte // A nil reply stands for a renewal by the node.
		want           string
	}{
		{"failover", toServer(dhcpv4.MessageTypeRequest, 6), relayed, named},
		{"failover at the node's renewal", toServer(dhcpv4.MessageTypeRequest, 6), nil, named},
		{"failover behind a nested switch", toServer(dhcpv4.MessageTypeRequest, 6, circuitID), relayed, named},
		{"override in a REQUEST", toServer(dhcpv4.MessageTypeRequest, 6, override), relayed, known},
		{"override in an INFORM", toServer(dhcpv4.MessageTypeInform, 6, override), relayed, known},
		{"override before the node's renewal", toServer(dhcpv4.MessageTypeInform, 6, override), nil, known},
		{"override before a reply that is not relayed", toServer(dhcpv4.MessageTypeInform, 6, override), direct, sender},
	} {
		now := start().Add(time.Minute)
		lease := leaseOf("192.0.2.10", start())
		lease.Server = addr(known)
		s := Migrated(start(), bound, lease)
		port := newWatchedPort(Port{MAC: guestMAC()})
		port.report = func(seen Sighting) { s, _ = s.Next(now, seen) }
		take := func(frame []byte, toGuest bool) {
			if err := port.takeFrame(now, port.listener.classify(frame, toGuest), frame, toGuest); err != nil {
				t.Fatal(err)
			}
		}
		take(c.earlier, false)
		if c.reply != nil {
			take(toServer(dhcpv4.MessageTypeRequest, 7), false)
			take(c.reply, true)
		} else {
			lease = leaseOf("192.0.2.10", now)
			lease.Server = addr(named)
			port.report(Renewed{Lease: lease})
		}
		if s.Lease.Server != addr(c.want) || !s.Lease.Acquired.Equal(now) {
			t.Errorf("%s: the port has a lease of %v from %s, want one of %v from %s", c.name, s.Lease.Acquired, s.Lease.Server, now, c.want)
		}
	}
}

// TestServerOutlastsDecline has a guest that may have chosen its server give up its lease, and get another through a relay agent.
func TestServerOutlastsDecline(t *testing.T) {
	first, second := leaseOf("192.0.2.10", start()), leaseOf("192.0.2.11", start())
	first.Server, second.Server = addr("192.0.2.3"), addr("192.0.2.20")
	s := Migrated(start(), bound, first)
	for _, seen := range []Sighting{ServerOverride{}, Decline{Addr: first.Addr.Addr()}, Ack{Lease: second, Relayed: true}} {
		s, _ = s.Next(start(), seen)
	}
	if s.Lease.Addr != second.Addr || s.Lease.Server != first.Server {
		t.Errorf("the port has %s from %s, want %s from %s", s.Lease.Addr, s.Lease.Server, second.Addr, first.Server)
	}
}
