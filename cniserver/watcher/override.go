// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"cmp"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// A relay agent can ask a server to name another address as its identifier (RFC 5107), and dnsmasq also does that for a guest. A default
// deny passes DHCP to the server of the port's lease, so the guest must not be able to choose that.
//
// dnsmasq stores the address with the lease, and repeats it in replies to later messages that look harmless. So once a guest may have
// asked for it, only the sender of a reply that no relay agent has passed on can change the port's server.

// overridesServer reports whether any server could find the sub-option of RFC 5107 in a guest's IPv4 frame.
func overridesServer(frame []byte) bool {
	values := possibleValues(payloadToServer(frame), dhcpv4.OptionRelayAgentInformation)
	hasOverride := func(value []byte) bool { return len(optionValues(value, dhcpv4.ServerIdentifierOverrideSubOption)) > 0 }
	return slices.ContainsFunc(values, hasOverride) || hasOverride(slices.Concat(values...)) // Some servers join the values (RFC 3396).
}

// withoutChosenServer returns a sighting in which the port's latest server replaces one that the guest may have chosen. That is the zero
// Addr if the port has never had one.
func (n *stateTransition) withoutChosenServer(seen Sighting) Sighting {
	if !n.MayOverrideServer {
		return seen
	}
	server := cmp.Or(n.Lease.Server, n.Renewal.LapsedServer, n.TrustedServer)
	n.TrustedServer = server
	switch e := seen.(type) {
	case Ack:
		if e.Relayed {
			e.Lease.Server = server
		}
		return e
	case UnprovenAck:
		if e.Relayed {
			e.Lease.Server = server
		}
		return e
	case Renewed: // The node's own client always goes by the server identifier.
		e.Lease.Server = server
		return e
	}
	return seen
}
