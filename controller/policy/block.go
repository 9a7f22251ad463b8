// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// block returns prefixes that cover an IPBlock without its exceptions. The exceptions
// never go into a match: OVN expands a negated prefix into one term for each bit, and multiplies
// the terms of several. So a few exceptions could cost any number of flows.
func (v *validator) block(at *field.Path, spec *networkingv1.IPBlock) []netip.Prefix {
	if spec.CIDR == "" {
		v.note(at, setFields(spec), "needs cidr")
		return nil
	}
	before := v.errors()
	cidr := v.prefix(at.Child("cidr"), spec.CIDR)
	var except []netip.Prefix
	for i, text := range spec.Except {
		except = append(except, v.prefix(at.Child("except").Index(i), text))
	}
	if v.errors() > before || v.elements > maxElements {
		return nil
	}
	for i, e := range except {
		if e.Bits() <= cidr.Bits() || !cidr.Contains(e.Addr()) {
			v.note(at.Child("except").Index(i), e.String(), fmt.Sprintf("must be a smaller block within %s", cidr))
			return nil
		}
	}
	out := cut(cidr, except)
	v.count(at, len(out))
	return out
}

func (v *validator) prefix(at *field.Path, s string) netip.Prefix {
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Addr().Is4In6() {
		v.note(at, s, "must be an address block such as 192.0.2.0/24 or 2001:db8::/32")
		return netip.Prefix{}
	}
	return p.Masked()
}

// cut returns prefixes that cover p without parts. It halves p until each piece is free of parts, or inside one.
// One part can make 128 pieces, so it stops as soon as it has more than maxElements.
func cut(p netip.Prefix, parts []netip.Prefix) []netip.Prefix { return appendPieces(nil, p, parts) }

func appendPieces(pieces []netip.Prefix, p netip.Prefix, parts []netip.Prefix) []netip.Prefix {
	if len(pieces) > maxElements {
		return pieces
	}
	parts = slices.DeleteFunc(slices.Clone(parts), func(part netip.Prefix) bool { return !part.Overlaps(p) })
	if len(parts) == 0 {
		return append(pieces, p)
	}
	if slices.ContainsFunc(parts, func(part netip.Prefix) bool { return part.Bits() <= p.Bits() }) {
		return pieces
	}
	half := p.Addr().AsSlice()
	half[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	second, _ := netip.AddrFromSlice(half) // can't fail: half has the length of an address
	pieces = appendPieces(pieces, netip.PrefixFrom(p.Addr(), p.Bits()+1), parts)
	return appendPieces(pieces, netip.PrefixFrom(second, p.Bits()+1), parts)
}
