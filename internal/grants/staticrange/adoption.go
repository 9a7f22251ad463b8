// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	day = 24 * time.Hour
	// DefaultKeepFor is how long a stopped VM keeps an adopted address if its range doesn't say.
	DefaultKeepFor = 30 * day
	// MaxKeepFor is the longest time that a range can set.
	MaxKeepFor  = maxKeepDays * day
	maxKeepDays = 3650
)

// Adoption is the settings of a range from which guests may take addresses by using them.
type Adoption struct {
	// PerNIC is how many addresses of the range's family a NIC may have adopted, counting the one from this range.
	PerNIC int
	// PerNamespace is 0 for the default. Ranges.NamespaceLimit returns the limit that applies.
	PerNamespace int
	// KeepFor is how long a stopped VM keeps its addresses.
	KeepFor time.Duration
}

// writtenAdoption is an Adoption as an administrator writes it.
type writtenAdoption struct {
	adopt                bool
	perNIC, perNamespace *int
	keepFor              *string
}

// parse returns nil for a range that is not open to adoption. Its other fields are checked all the same, and may stay
// while a range is closed.
func (w writtenAdoption) parse() (*Adoption, error) {
	a := &Adoption{PerNIC: 1, KeepFor: DefaultKeepFor}
	if w.perNIC != nil {
		a.PerNIC = *w.perNIC
	}
	if a.PerNIC < 1 || a.PerNIC > podnet.MaxAdoptedPerFamily {
		return nil, fmt.Errorf("addressesPerNIC: invalid value %d: must be from 1 to %d", a.PerNIC, podnet.MaxAdoptedPerFamily)
	}
	if w.perNamespace != nil {
		a.PerNamespace = *w.perNamespace
		if a.PerNamespace < 1 {
			return nil, fmt.Errorf("addressesPerNamespace: invalid value %d: must be at least 1", a.PerNamespace)
		}
	}
	if w.keepFor != nil {
		var err error
		a.KeepFor, err = parseKeepFor(*w.keepFor)
		if err != nil {
			return nil, invalid("keepFor", *w.keepFor, err.Error())
		}
	}
	if !w.adopt {
		return nil, nil
	}
	return a, nil
}

// parseKeepFor parses a number of days, or a duration in Go's form.
func parseKeepFor(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if number, inDays := strings.CutSuffix(text, "d"); inDays {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		d = time.Duration(days) * day
	}
	if err != nil || d < 0 || d > MaxKeepFor {
		return 0, fmt.Errorf("must be a time such as 30d, 12h or 90m, of at most %dd", maxKeepDays)
	}
	return d, nil
}

// AnyOpen reports whether any range is open to adoption.
func (all Ranges) AnyOpen() bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.Adoption != nil })
}

// OpenTo returns the ranges from which the guests of a namespace may adopt addresses.
func (all Ranges) OpenTo(namespace string) (open []podnet.AdoptionRange) {
	for _, r := range all {
		if r.isOpenTo(namespace) {
			open = append(open, podnet.AdoptionRange{First: r.First, Last: r.Last, Gateway: r.Gateway, PerNIC: r.Adoption.PerNIC})
		}
	}
	return open
}

func (r Range) isOpenTo(namespace string) bool {
	return r.Adoption != nil && slices.Contains(r.Namespaces, namespace)
}

// Adoptable returns the first range from which a guest of a namespace may adopt an address. The error names the
// address and the remedy.
func (all Ranges) Adoptable(namespace string, a netip.Addr) (Range, error) {
	for _, r := range all {
		if r.givesGateway(a) && r.isOpenTo(namespace) {
			return r, nil
		}
		if role := r.role(a); role != "" {
			return Range{}, errors.New(a.String() + " is " + role + ": give the guest another address")
		}
	}
	for _, r := range all {
		if r.isOpenTo(namespace) && r.Contains(a) {
			return r, nil
		}
	}
	return Range{}, fmt.Errorf("%s is in no range from which namespace %s may adopt addresses: give the guest another address, or ask a cluster administrator to open a range", a, namespace)
}

// Gateways returns the distinct gateways that the valid ranges name.
func (all Ranges) Gateways() (gateways []netip.Addr) {
	for _, r := range all {
		if !r.void && r.Gateway.IsValid() && !slices.Contains(gateways, r.Gateway) {
			gateways = append(gateways, r.Gateway)
		}
	}
	return gateways
}

// GatewayFor returns the gateway of a namespace's adopted address, or the zero Addr. Of ranges that overlap, only one has to name it.
func (all Ranges) GatewayFor(namespace string, a netip.Addr) netip.Addr {
	for _, r := range all {
		if r.isOpenTo(namespace) && r.Contains(a) && r.Gateway.IsValid() && r.Gateway != a {
			return r.Gateway
		}
	}
	return netip.Addr{}
}

// NamespaceLimit returns how many addresses of an open range one namespace may have adopted, for running and stopped VMs
// together. The default is an equal share for each namespace that may use any address of the range, so that no
// namespace can exhaust a shared range.
func (all Ranges) NamespaceLimit(r Range) int {
	if r.Adoption.PerNamespace > 0 {
		return r.Adoption.PerNamespace
	}
	return all.equalShare(r)
}

// Share is how many addresses of a range one namespace may have adopted.
type Share struct {
	Range
	Limit int
}

// Shares returns the limits for a namespace that adopts the address a from a range. Unless that range sets a limit, the
// other open ranges that contain the address count too. A namespace could otherwise spend its share of a wide range on
// all of a narrow one inside it. They don't count for a gateway, which is none of the addresses that they share out.
func (all Ranges) Shares(from Range, a netip.Addr) []Share {
	shares := []Share{{from, all.NamespaceLimit(from)}}
	if from.Adoption.PerNamespace > 0 || from.givesGateway(a) {
		return shares
	}
	for _, other := range all {
		if other.Adoption != nil && other.Contains(a) && (other.First != from.First || other.Last != from.Last) {
			shares = append(shares, Share{other, max(all.equalShare(other), other.Adoption.PerNamespace)})
		}
	}
	return shares
}

// equalShare divides the usable addresses of a range among the namespaces that may use any of them.
func (all Ranges) equalShare(r Range) int {
	var namespaces []string
	reserved := []netip.Addr{r.Subnet.Addr(), addrspan.LastOf(r.Subnet)}
	for _, other := range append(Ranges{r}, all...) {
		if r.overlaps(other) {
			reserved = append(reserved, other.Gateway)
		}
		if r.overlaps(other) && other.access == r.access { // being the gateway gives a namespace no share of the other addresses
			namespaces = append(namespaces, other.Namespaces...)
		}
	}
	slices.Sort(namespaces)
	slices.SortFunc(reserved, netip.Addr.Compare)
	usable := r.size()
	for _, a := range slices.Compact(reserved) {
		if r.Contains(a) && all.hasRole(a) {
			usable--
		}
	}
	const plenty = 1 << 30                             // fits into any int
	sharers := max(len(slices.Compact(namespaces)), 1) // a selector may match no namespace
	return int(min(max(usable/int64(sharers), 1), plenty))
}

// size returns the number of addresses in a range. They differ only in their last 32 bits.
func (r Range) size() int64 {
	first, end := r.First.As16(), r.Last.As16()
	return int64(binary.BigEndian.Uint32(end[12:])-binary.BigEndian.Uint32(first[12:])) + 1
}
