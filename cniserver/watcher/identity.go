// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"fmt"
	"maps"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
)

// matchByMAC is the advice on how to make a server treat the ADD and the guest as the same client.
const matchByMAC = `make the server identify clients by MAC address: "ignore-client-uids true;" in ISC dhcpd, ` +
	`"match-client-id": false in Kea, dhcp-ignore-clid in dnsmasq`

// reportClientIDMismatch reports that a server has given the guest another lease than the ADD, under another identifier. A NAK or
// a new subnet explains that better.
func (n *stateTransition) reportClientIDMismatch(lease dhcp.Lease) {
	probe := n.Probe
	if probe.Server != lease.Server || probe.Addr.Addr() == lease.Addr.Addr() || bytes.Equal(probe.ClientID, lease.ClientID) {
		return
	}
	if n.Void || probe.Addr.Masked() != lease.Addr.Masked() && !lease.Addr.IsSingleIP() {
		return
	}
	n.addEvent(true, ReasonClientIDDiffers, "DHCP server %s gave %s to the node when the VM started (%s), but %s to the guest (%s); unless its reservation was changed, %s",
		lease.Server, probe.Addr.Addr(), describeClientID(probe.ClientID), lease.Addr.Addr(), describeClientID(lease.ClientID), mismatchAdvice(probe, lease))
}

// mismatchAdvice names only the settings that can have kept a server from giving a guest the ADD's lease.
func mismatchAdvice(ofAdd, ofGuest dhcp.Lease) string {
	advice := matchByMAC
	if len(ofAdd.ClientID) == 0 { // Kea and dnsmasq find such a lease by its MAC address, unless the guest's identifier has a lease already.
		advice = `check for ISC dhcpd without "ignore-client-uids true;", or for a cloned guest that sends its original's client identifier`
	}
	if maps.EqualFunc(dhcpidentity.Classes(ofAdd.GuestIdentity), dhcpidentity.Classes(ofGuest.GuestIdentity), bytes.Equal) {
		return advice
	}
	return "the server may choose the pool by the guest's vendor or user class, which the node sends too at the VM's next start; if it has no such pools, " + advice
}

// clientIDAdvice returns the end of an Event's message if the ADD's lease may be the reason why the guest gets no
// answer.
func (n *stateTransition) clientIDAdvice() string {
	if n.StartedOver.IsZero() || len(n.Probe.ClientID) == 0 {
		return ""
	}
	return fmt.Sprintf("; when the VM started, the node leased %s with %s: if the server runs and the guest sends another, %s",
		n.Probe.Addr.Addr(), describeClientID(n.Probe.ClientID), matchByMAC)
}

func describeClientID(id []byte) string {
	if len(id) == 0 {
		return "no client identifier"
	}
	return fmt.Sprintf("client identifier %.32x", id)
}
