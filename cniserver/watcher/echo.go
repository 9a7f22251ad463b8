// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// An echo is a DHCP reply that only repeats an address that the guest chose. A matching transaction ID doesn't show
// that a reply answers the request that was seen. The guest chooses the ID, and can use it in another message too, even
// from another port. The node's rules drop the messages that are known to cause echoes (filter/dhcpmessages.go), but
// they don't apply to every port. This file decides what a reply proves without these rules.
//
//   - dnsmasq answers an INFORM with an ACK that keeps the guest's yiaddr, and adds a lease time on request. That ACK
//     always has a ciaddr, and never T1 or T2, while each of dnsmasq's leases that ends has both. But ISC dhcpd and
//     Kea grant renewals that look the same, so such an ACK is an UnprovenAck, and State judges it.
//   - A PXE boot server's ACK has the guest's ciaddr as yiaddr, but no lease time. Replies to a LEASEQUERY have
//     types of their own. Neither is a lease.
//   - A relay agent may pass on a reply that the guest has written. Nothing in the reply shows that, so relayed
//     replies don't count for suspectFor after the guest has sent a message that could be echoed.
//   - A guest that uses a relay agent's options can choose its subnet and, with dnsmasq, the server identifier (override.go).

// suspectFor is how long replies are distrusted after the guest has sent a message that a server or relay could send
// back looking like a lease. It is longer than a host keeps the fragments of an incomplete datagram, which is 30
// seconds for Linux and 60 for most others.
const suspectFor = 64 * time.Second

// markGuestSuspect records that the guest has sent a message that a server or relay may send back looking like a lease,
// or one that couldn't be read.
func (l *frameInterpreter) markGuestSuspect(now time.Time) { l.suspectUntil = now.Add(suspectFor) }

func (l *frameInterpreter) isGuestSuspect(now time.Time) bool { return now.Before(l.suspectUntil) }

// canBeEchoedAsLease reports whether a message from the guest to a server's port can come back as a lease for the guest.
// It reads the fixed fields itself, because servers accept messages whose options we can't decode.
func (l *frameInterpreter) canBeEchoedAsLease(payload []byte) bool {
	const yiaddr, chaddr = 16, 28
	if len(payload) < chaddr || !bytes.HasPrefix(payload[chaddr:], l.mac) {
		return false
	}
	if dhcpv4.OpcodeType(payload[0]) != dhcpv4.OpcodeBootRequest {
		return true
	}
	if addrFromBytes(payload[yiaddr : yiaddr+4]).IsUnspecified() {
		return false
	}
	// Some clients copy yiaddr from the OFFER into their REQUEST, where servers ignore it.
	m, err := dhcp.Decode(payload)
	return err != nil || m.MessageType() != dhcpv4.MessageTypeRequest
}

// isRelayed reports whether a reply has come through a relay agent.
func isRelayed(m *dhcpv4.DHCPv4) bool { return !m.GatewayIPAddr.IsUnspecified() }

// mayBeForged reports whether the guest may have written a reply, or chosen the subnet that the reply is for.
// Servers return the subnet selection option (RFC 3011), which only a relay agent has a use for.
func (l *frameInterpreter) mayBeForged(now time.Time, m *dhcpv4.DHCPv4) bool {
	if isRelayed(m) {
		return l.isGuestSuspect(now)
	}
	return m.Options.Has(dhcpv4.OptionSubnetSelection)
}

// grantingServer returns the server of a reply with the server identifier id. Without a relay agent that is the reply's
// sender, because the guest can have overridden the identifier (RFC 5107).
func grantingServer(m *dhcpv4.DHCPv4, id, sender netip.Addr) netip.Addr {
	if isRelayed(m) || !dhcp.IsHost(sender) {
		return id
	}
	return sender
}

// noteWhetherServerOmitsTimers records, from a lease that was certainly granted, whether the server omits T1 and T2. A
// lease without a subnet mask is ignored, because the guest may have left the server no room for options.
func (n *stateTransition) noteWhetherServerOmitsTimers(granted dhcp.Lease) {
	if !granted.HasTimers && !granted.Expires.IsZero() && granted.Addr.Bits() < 32 {
		n.Untimed = true
	}
}

// onUnprovenAck handles an ACK without T1 and T2, which may only answer an INFORM. It accepts the lease if the server
// is known to omit T1 and T2 from its leases. Otherwise the ACK can only renew a lease that the guest has had, and only
// if the guest has not recently sent a message that could forge such an ACK.
func (n *stateTransition) onUnprovenAck(ack UnprovenAck) {
	addr := ack.Lease.Addr.Addr()
	renews := n.hasAddress(addr) && !n.Void || addr == n.Lapsed && !n.Renewal.Doubted || n.hasSecondLease(addr)
	if n.Untimed || renews && !ack.Suspect {
		n.onAck(ack.Lease)
		return
	}
	n.addRateLimitedWarning(ReasonAddressRefused, fmt.Sprintf(
		"address %s from DHCP server %s is rejected: the ACK may be the answer to an INFORM, which grants no lease", addr, ack.Lease.Server))
}
