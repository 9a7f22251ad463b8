// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// staticFields is a Static without its methods.
type staticFields Static

// staticJSON is the stored form of a Static.
type staticJSON struct {
	staticFields
	// VirtualRanges replaces a list of more than MaxVirtualIPs addresses. An older daemon neither allows nor reserves
	// them, and rejects the entry if its request names virtual MAC addresses.
	VirtualRanges []string `json:"virtual_ranges,omitempty"`
}

func (s *Static) hasVirtualRanges() bool { return len(s.Virtual) > MaxVirtualIPs }

// MarshalJSON writes many virtual IPs as ranges.
func (s Static) MarshalJSON() ([]byte, error) {
	stored := staticJSON{staticFields: staticFields(s)}
	if s.hasVirtualRanges() {
		stored.Virtual = nil
		stored.VirtualRanges = Texts(addrspan.Of(s.Virtual))
	}
	return json.Marshal(stored)
}

// UnmarshalJSON reads what MarshalJSON has written.
func (s *Static) UnmarshalJSON(data []byte) error {
	stored := staticJSON{staticFields: staticFields(*s)}
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*s = Static(stored.staticFields)
	if len(stored.VirtualRanges) == 0 {
		return nil
	}
	addrs, err := addrspan.Expand(stored.VirtualRanges, MaxVirtualAddrs)
	if err != nil {
		return fmt.Errorf("virtual_ranges: %w", err)
	}
	s.Virtual = addrs
	return nil
}

// RequestsVirtualIP reports whether an address is among the virtual IPs, whether they are granted or not.
func (s *Static) RequestsVirtualIP(a netip.Addr) bool {
	if s == nil {
		return false
	}
	if !s.hasVirtualRanges() {
		return slices.Contains(s.Virtual, a)
	}
	_, found := slices.BinarySearchFunc(s.Virtual, a, netip.Addr.Compare)
	return found
}

func (s *Static) validateVirtualRanges() error {
	switch {
	case !s.hasVirtualRanges():
		return nil
	case len(s.Virtual) > MaxVirtualAddrs, len(addrspan.Of(s.Virtual)) > MaxVirtualIPs:
		return fmt.Errorf("%d virtual IPs: an interface can have at most %d addresses or ranges, with %d addresses in all", len(s.Virtual), MaxVirtualIPs, MaxVirtualAddrs)
	case !slices.IsSortedFunc(s.Virtual, netip.Addr.Compare):
		return errors.New("the ranges of virtual IPs are not sorted")
	}
	return nil
}
