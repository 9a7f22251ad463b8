// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// SetAdoption stores the ranges and grants of the controller's part of an entry, and reports whether they have changed.
func (a *Attachment) SetAdoption(offer *podnet.Adoption) (changed bool) {
	var old, now podnet.Adoption
	if a.Adoption != nil {
		old = *a.Adoption
	}
	if offer != nil {
		now = podnet.Adoption{Open: offer.Open, Ranges: offer.Ranges, Granted: offer.Granted}
	}
	a.Adoption = nil
	if !now.IsZero() {
		a.Adoption = &now
	}
	return old.Open != now.Open || !slices.Equal(old.Ranges, now.Ranges) || !slices.Equal(old.Granted, now.Granted)
}

// AdoptedIPv4 returns the oldest IPv4 address that is granted, if there is one.
func AdoptedIPv4(offer *podnet.Adoption) (adopted podnet.AdoptedAddress, ok bool) {
	if offer == nil {
		return adopted, false
	}
	for _, granted := range offer.Granted {
		if granted.Addr.Addr().Is4() {
			return granted, true
		}
	}
	return adopted, false
}

// HasAdoptedIPv4 reports whether an IPv4 address is granted.
func HasAdoptedIPv4(offer *podnet.Adoption) bool {
	_, ok := AdoptedIPv4(offer)
	return ok
}

// NeedsNoLease reports whether a guest that starts with a lease, which may have no address, is complete with its adopted
// IPv4 address alone.
func (a Attachment) NeedsNoLease(lease dhcp.Lease) bool {
	return !lease.Addr.IsValid() && HasAdoptedIPv4(a.Adoption)
}

// OpenIPv4Ranges returns the ranges from which the guest may adopt IPv4 addresses.
func (a Attachment) OpenIPv4Ranges() []podnet.AdoptionRange {
	if a.Adoption == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.Adoption.Ranges), func(r podnet.AdoptionRange) bool { return !r.First.Is4() })
}

// AdoptionGateways returns the IPv4 gateways of the guest's adopted addresses and of the ranges that are open to it.
func (a Attachment) AdoptionGateways() []netip.Addr {
	adopted, _ := AdoptedIPv4(a.Adoption)
	gateways := []netip.Addr{adopted.Gateway}
	for _, r := range a.OpenIPv4Ranges() {
		gateways = append(gateways, r.Gateway)
	}
	return slices.DeleteFunc(gateways, func(gateway netip.Addr) bool { return !gateway.Is4() })
}

// MaxEndedLeases limits Addressing.EndedLeases. A list of that length may be incomplete.
const MaxEndedLeases = 16

// IsOpenToAdoption reports whether the attachment is a VM's, on a network that has an open range.
func (a Attachment) IsOpenToAdoption() bool { return a.Adoption != nil && a.Adoption.Open }

// AddEndedLease adds an address to EndedLeases. If that list is full, it loses its oldest address.
func (a *Attachment) AddEndedLease(addr netip.Addr) {
	if !addr.IsValid() || slices.Contains(a.EndedLeases, addr) {
		return
	}
	ended := append(slices.Clone(a.EndedLeases), addr)
	a.EndedLeases = ended[max(0, len(ended)-MaxEndedLeases):]
}

// LeaveDHCPToGuest turns an attachment of the kind GuestOVN into one of the kind GuestDHCP. That is for a guest with an
// adopted address and no DHCP client, for which the node shouldn't keep a lease.
func (a *Attachment) LeaveDHCPToGuest() {
	a.SetAddressKind(GuestDHCP)
	a.LeaseUnused = false
}
