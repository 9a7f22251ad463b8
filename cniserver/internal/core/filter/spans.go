// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// An ownedSpan is consecutive addresses of one MAC address. Rules match spans, because each packet walks all rules, and a NIC
// can have hundreds of virtual IPs.
type ownedSpan struct {
	addrspan.Span
	owner net.HardwareAddr
}

// spansByOwner returns the fewest spans that have the addresses of a list.
func spansByOwner(list portaddr.List) (spans []ownedSpan) {
	byMAC := map[string][]netip.Addr{}
	for _, a := range list {
		byMAC[a.MAC] = append(byMAC[a.MAC], a.Addr())
	}
	for _, mac := range slices.Sorted(maps.Keys(byMAC)) {
		owner, _ := net.ParseMAC(mac) // the daemon has formatted it
		for _, span := range addrspan.Of(byMAC[mac]) {
			spans = append(spans, ownedSpan{span, owner})
		}
	}
	return spans
}

// isInSpan returns nftables expressions that match if the field has an address of a span.
func (f addressField) isInSpan(s addrspan.Span) []expr.Any {
	return []expr.Any{load(f.base, f.offset, uint32(s.First.BitLen()/8)), compareWithSpan(s)}
}

func compareWithSpan(s addrspan.Span) expr.Any {
	if s.First == s.Last {
		return compare(expr.CmpOpEq, s.First.AsSlice()...)
	}
	return &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: s.First.AsSlice(), ToData: s.Last.AsSlice()}
}
