// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Security says from which IPv4 addresses port security lets a MAC address send. The controller writes it into the
// logical port, and status shows it.
type Security uint8

const (
	// DHCPOnly lets only DHCP requests and ARP probes pass.
	DHCPOnly Security = iota
	// Open lets all IPv4 addresses pass, and leaves it to ACLs to limit them.
	Open
	// Pinned lets the allowed addresses pass.
	Pinned
)

// NICSecurity returns the port security of an entry's own MAC address. listed are the addresses that the node has
// reported, and allowed are the IPv4 addresses that the NIC may use. A guest is not pinned to an unconfirmed address, which
// may not be the one that it takes.
func NICSecurity(isVM bool, status podnet.DHCPStatus, listed []netip.Prefix, allowed []netip.Addr) Security {
	switch {
	case GuestSetsIPv4(isVM, status) && (status.State != podnet.StateBound || len(allowed) == 0):
		return Open
	case len(allowed) > 0:
		return Pinned
	case !isVM && awaitsUnicastOffer(status, listed):
		return Open
	}
	return DHCPOnly
}

// StationSecurity returns the port security of an admitted station that may use the allowed addresses.
func StationSecurity(state string, allowed []netip.Addr) Security {
	switch {
	case state == podnet.StateOpen:
		return Open
	case len(allowed) > 0:
		return Pinned
	}
	return DHCPOnly
}

// awaitsUnicastOffer reports whether the CNI dhcp plugin is acquiring the lease of a pod without a VM. That plugin
// doesn't ask for broadcast replies. Our node daemon signals this case with StateOpen. ovnkube-node writes no DHCP
// status at all: its entry in the pod's annotation simply has no address from the start of each ADD, including the ADD
// of a new sandbox, until the lease is acquired.
func awaitsUnicastOffer(status podnet.DHCPStatus, listed []netip.Prefix) bool {
	noStatus := status == podnet.DHCPStatus{Former: status.Former, FormerUnused: status.FormerUnused} // Former doesn't count, because the controller writes it
	return status.State == podnet.StateOpen || noStatus && len(listed) == 0
}
