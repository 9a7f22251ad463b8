// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// Item is what an administrator grants in one piece. A mistake makes the whole item void, but no other.
type Item struct {
	// Origin says where the item is written, for messages.
	Origin string
	// Network is "" in an annotation, and in a void item that names none.
	Network    string
	Namespaces []string
	Ranges     Ranges
	Appliances Appliances
	// AuditedPods selects the pods that are in audit mode. It is nil unless the item has that mode.
	AuditedPods labels.Selector
	// Err is why the item is void, or nil. The other fields of a void item hold what could be read.
	Err error
	// unbounded means that a void item may be meant to have addresses that Ranges lacks.
	unbounded bool
	// reserved holds the addresses of Ranges that other items have kept from workloads, so that it has none of them to lose.
	reserved []netip.Addr
}

// MayContain reports whether an item has an address, or may be meant to have it.
func (it Item) MayContain(a netip.Addr) bool { return it.unbounded || it.Ranges.Contains(a) }

// Voided returns an item that is void because of err, and may be meant to have any address.
func (it Item) Voided(err error) Item {
	it.Err = err
	it.unbounded = true
	return it
}

// Mistake returns Err together with the item's origin, or nil if the item is valid.
func (it Item) Mistake() error {
	if it.Err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", it.Origin, it.Err)
}

// Mistakes returns an error about the void items, or nil if there is none.
func Mistakes(items []Item) error {
	var mistakes limit.Mistakes
	for _, it := range items {
		mistakes.Add(it.Mistake())
	}
	return mistakes.Err()
}

// WithNamespaces returns a copy of an item that is granted to these namespaces.
func (it Item) WithNamespaces(namespaces []string) Item {
	it.Namespaces = namespaces
	it.Ranges = slices.Clone(it.Ranges)
	for i := range it.Ranges {
		it.Ranges[i].Namespaces = namespaces
	}
	it.Appliances = slices.Clone(it.Appliances)
	for i := range it.Appliances {
		it.Appliances[i].Namespaces = namespaces
	}
	return it
}

// Conflict returns an error if a NetworkGrant contradicts a valid item of its network that takes precedence, or would take
// an address from one.
func (it Item) Conflict(preceding []Item) error {
	for _, other := range preceding {
		if other.Err != nil || other.Network != it.Network {
			continue
		}
		err := it.checkAgainst(other)
		for _, r := range it.Ranges {
			if a := other.Ranges.addressLostTo(r, other.reserved); a.IsValid() && err == nil {
				err = fmt.Errorf("%s is %s here, but workloads can get it there", a, r.role(a))
			}
		}
		if err != nil {
			return fmt.Errorf("it conflicts with %s, which takes precedence: %w", other.Origin, err)
		}
	}
	return nil
}

// checkAgainst returns an error if an item contradicts another one, unless that is void or on another network.
func (it Item) checkAgainst(other Item) error {
	if other.Err != nil || other.Network != it.Network {
		return nil
	}
	for _, r := range it.Ranges {
		if i := slices.IndexFunc(other.Ranges, r.contradicts); i >= 0 {
			theirs := other.Ranges[i]
			return invalid("range", r.String(), fmt.Sprintf("overlaps %s, which has another subnet or gateway (%s there, %s here)", theirs, theirs.describeLink(), r.describeLink()))
		}
	}
	for _, rule := range it.Appliances {
		if err := append(Appliances{rule}, other.Appliances...).checkOwners(rule.VirtualMACs); err != nil {
			return err
		}
	}
	return nil
}

// MayConflict is a quick test of two items. If it returns false, Conflict finds nothing between them, in either order.
func (it *Item) MayConflict(other *Item) bool {
	for i := range it.Ranges {
		for j := range other.Ranges {
			if it.Ranges[i].mayConflict(&other.Ranges[j]) {
				return true
			}
		}
	}
	return it.Appliances.hasVirtualMACs() && other.Appliances.hasVirtualMACs()
}

func (r *Range) mayConflict(other *Range) bool {
	if r.Subnet == other.Subnet && r.Gateway == other.Gateway || !r.Subnet.Overlaps(other.Subnet) {
		return false
	}
	return r.overlaps(*other) || slices.ContainsFunc(r.reserved(), other.Contains) || slices.ContainsFunc(other.reserved(), r.Contains)
}
