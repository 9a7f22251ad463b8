// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
)

// Limits of adoption.
const (
	// MaxAdoptedPerFamily is the greatest number of adopted IPv4 addresses of a NIC, and also that of IPv6 addresses.
	MaxAdoptedPerFamily = 8
	// MaxAdopted is the greatest length of each list of addresses in Adoption and Claims.
	MaxAdopted = 2 * MaxAdoptedPerFamily
)

// Adoption is the controller's part of an entry on a network where a guest can take an address from a static range by
// using it. The controller writes it before it creates the port of a VM. The node daemon only reads it.
type Adoption struct {
	// Open says that the network has a range that is open to adoption, for any namespace.
	Open bool `json:"open,omitempty"`
	// Ranges are the open ranges that name the pod's namespace. If several contain an address, the first one applies.
	Ranges []AdoptionRange `json:"ranges,omitempty"`
	// Granted are the addresses that the NIC has adopted, in this pod or an earlier one, the oldest first.
	Granted []AdoptedAddress `json:"granted,omitempty"`
	// Rejected are the answers to claims that are not granted. One without a Takeover stays until the node daemon
	// withdraws its claim.
	Rejected []RejectedClaim `json:"rejected,omitempty"`
	// Learned are addresses from which OVN has seen ARP of a guest with Claims.Unseen. The node daemon checks and claims
	// them as if it had seen that ARP itself.
	Learned []netip.Addr `json:"learned,omitempty"`
}

// AdoptionRange is what the node daemon needs to know of a range that is open to adoption.
type AdoptionRange struct {
	First netip.Addr `json:"first"`
	Last  netip.Addr `json:"last"`
	// Gateway is the zero Addr if the range names none.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// PerNIC is how many addresses of the range's family a NIC may have adopted, counting the one from this range.
	PerNIC int `json:"per_nic"`
}

// AdoptedAddress is an address that a NIC has adopted, with the settings of its range.
type AdoptedAddress struct {
	// Addr has the prefix length of the range's subnet.
	Addr    netip.Prefix `json:"address"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
}

// RejectedClaim says why a guest can't adopt an address.
type RejectedClaim struct {
	Addr netip.Addr `json:"address"`
	// Message names the address, the cause and the remedy.
	Message string `json:"message"`
	// Takeover is set if the guest can have the address once its holder is silent.
	Takeover Takeover `json:"takeover,omitzero"`
}

// Claims is the node daemon's part of an entry with an Adoption. The controller only reads it.
type Claims struct {
	// Addrs are addresses that the guest uses, and for which no other host has answered. The node daemon removes an
	// address once it is granted or rejected.
	Addrs []netip.Addr `json:"addresses,omitempty"`
	// Abandoned are granted addresses for which the guest no longer answers. The node daemon removes an address once it
	// is no longer granted, or when the guest uses it again.
	Abandoned []netip.Addr `json:"abandoned,omitempty"`
	// Takeovers are the offers for Addrs that the node daemon has accepted.
	Takeovers []Takeover `json:"takeovers,omitempty"`
	// Unseen says that the guest's frames may bypass the node, so that OVN has to learn its addresses.
	Unseen bool `json:"unseen,omitempty"`
}

// The methods of Adoption accept nil, which offers and grants nothing.

// IsZero reports whether there is nothing to write into an entry.
func (a *Adoption) IsZero() bool {
	return a == nil || !a.Open && len(a.Ranges)+len(a.Granted)+len(a.Rejected)+len(a.Learned) == 0
}

// RangeOf returns the range from which the guest may adopt an address.
func (a *Adoption) RangeOf(addr netip.Addr) (r AdoptionRange, ok bool) {
	if a == nil {
		return AdoptionRange{}, false
	}
	for _, r := range a.Ranges {
		if r.First.Compare(addr) <= 0 && addr.Compare(r.Last) <= 0 {
			return r, true
		}
	}
	return AdoptionRange{}, false
}

// Addrs returns the granted addresses, with the prefix length of their subnet.
func (a *Adoption) Addrs() (addrs []netip.Prefix) {
	if a == nil {
		return nil
	}
	for _, granted := range a.Granted {
		addrs = append(addrs, granted.Addr)
	}
	return addrs
}

// Grants reports whether an address is granted.
func (a *Adoption) Grants(addr netip.Addr) bool {
	return a != nil && slices.ContainsFunc(a.Granted, func(granted AdoptedAddress) bool { return granted.Addr.Addr() == addr })
}

// Gateway returns the gateway of the oldest granted IPv4 address that has one, or else the zero Addr.
func (a *Adoption) Gateway() netip.Addr {
	if a == nil {
		return netip.Addr{}
	}
	for _, granted := range a.Granted {
		if granted.Gateway.Is4() {
			return granted.Gateway
		}
	}
	return netip.Addr{}
}

// Unanswered returns the claimed addresses that are neither granted nor rejected.
func (a *Adoption) Unanswered(c Claims) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(c.Addrs), func(addr netip.Addr) bool {
		return a.Grants(addr) || a != nil && slices.ContainsFunc(a.Rejected, func(r RejectedClaim) bool { return r.Addr == addr })
	})
}

// Validate returns an error if no controller can have written a.
func (a *Adoption) Validate() error {
	if a == nil {
		return nil
	}
	var granted, rejected []netip.Addr
	for _, g := range a.Granted {
		granted = append(granted, g.Addr.Addr())
	}
	for _, r := range a.Rejected {
		rejected = append(rejected, r.Addr)
	}
	return cmp.Or(checkHosts("granted", granted), checkHosts("rejected", rejected), checkHosts("learned", a.Learned))
}

// IsZero reports whether there is nothing to write into an entry.
func (c Claims) IsZero() bool { return c.Equal(Claims{}) }

// Equal reports whether both say the same.
func (c Claims) Equal(other Claims) bool {
	return c.Unseen == other.Unseen && slices.Equal(c.Addrs, other.Addrs) && slices.Equal(c.Abandoned, other.Abandoned) &&
		slices.Equal(c.Takeovers, other.Takeovers)
}

// Validate returns an error if no node daemon can have written c.
func (c Claims) Validate() error {
	var takenOver []netip.Addr
	for _, t := range c.Takeovers {
		takenOver = append(takenOver, t.Addr)
	}
	return cmp.Or(checkHosts("addresses", c.Addrs), checkHosts("abandoned", c.Abandoned), checkHosts("takeovers", takenOver))
}

// checkHosts returns an error unless a field lists a few different addresses of hosts.
func checkHosts(field string, addrs []netip.Addr) error {
	if len(addrs) > MaxAdopted {
		return fmt.Errorf("%s: %d addresses: at most %d are possible", field, len(addrs), MaxAdopted)
	}
	for i, a := range addrs {
		if !a.IsGlobalUnicast() || a.Is4In6() || a.Zone() != "" {
			return fmt.Errorf("%s: %q is not the address of a host", field, a)
		}
		if slices.Contains(addrs[:i], a) {
			return fmt.Errorf("%s: %s is listed twice", field, a)
		}
	}
	return nil
}

// AllAddrs returns Addrs and the adopted addresses, as the field ip_addresses lists them. The IPv4 addresses come first,
// and the leased one is the first of these.
func (e Entry) AllAddrs() []netip.Prefix {
	adopted := e.Adoption.Addrs()
	if len(adopted) == 0 {
		return e.Addrs
	}
	addrs := append(e.withoutAdopted(), adopted...)
	slices.SortStableFunc(addrs, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	return addrs
}

// withoutAdopted returns a copy of Addrs without the adopted addresses.
func (e Entry) withoutAdopted() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(e.Addrs), func(p netip.Prefix) bool { return e.Adoption.Grants(p.Addr()) })
}

// adoptionIn returns the Adoption in the JSON form of an entry, or nil if it has no valid one.
func adoptionIn(entry json.RawMessage) *Adoption {
	var fields struct {
		Adoption *Adoption `json:"adoption"`
	}
	if json.Unmarshal(entry, &fields) != nil || fields.Adoption.Validate() != nil {
		return nil
	}
	return fields.Adoption
}

// Takeover lets an adopted address or a station follow a failover to another NIC of its namespace.
//
// The controller offers it with its rejection of the new NIC's claim. That NIC's node daemon then asks the network for Addr,
// and accepts the offer if nobody answers. The holder's node and controller take no part, because they may be what has failed.
type Takeover struct {
	// Addr is the address for which the holder has to be silent. It is the zero Addr for a station that has no lease yet.
	Addr netip.Addr `json:"address,omitzero"`
	// Term numbers the holders. It is one more than that of the present holder, so an accepted offer displaces no later one.
	Term int `json:"term"`
}

// IsZero reports whether there is no offer.
func (t Takeover) IsZero() bool { return t == Takeover{} }
