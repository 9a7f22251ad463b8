// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package addrspan converts between consecutive IP addresses, their text and their prefixes.
package addrspan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Span is the addresses from First to Last, which are of one family.
type Span struct{ First, Last netip.Addr }

// Parse parses FIRST-LAST, a prefix, or one address. The error doesn't repeat the text.
func Parse(text string) (Span, error) {
	if p, err := netip.ParsePrefix(text); err == nil {
		if p != p.Masked() {
			return Span{}, fmt.Errorf("write %s for one address, or FIRST-LAST; a prefix must begin with its first address", p.Addr())
		}
		return Span{p.Addr(), LastOf(p)}, nil
	}
	from, to, isSpan := strings.Cut(text, "-")
	if !isSpan {
		to = from
	}
	first, firstErr := netip.ParseAddr(strings.TrimSpace(from))
	last, lastErr := netip.ParseAddr(strings.TrimSpace(to))
	switch {
	case firstErr != nil || lastErr != nil:
		return Span{}, errors.New("must be two addresses such as 192.0.2.10-192.0.2.49 (with a plain hyphen), a prefix, or one address")
	case first.BitLen() != last.BitLen() || last.Less(first):
		return Span{}, errors.New("must go from a lower to a higher address of the same family")
	}
	return Span{first, last}, nil
}

// String returns the span in a form that Parse reads.
func (s Span) String() string {
	if s.First == s.Last {
		return s.First.String()
	}
	return s.First.String() + "-" + s.Last.String()
}

// Contains reports whether an address is in the span.
func (s Span) Contains(a netip.Addr) bool { return s.First.Compare(a) <= 0 && a.Compare(s.Last) <= 0 }

// Prefixes returns the fewest prefixes that together are the span.
func (s Span) Prefixes() []netip.Prefix {
	var out []netip.Prefix
	for from := s.First; from.IsValid() && s.Contains(from); {
		p := netip.PrefixFrom(from, from.BitLen())
		for p.Bits() > 0 {
			wider := netip.PrefixFrom(from, p.Bits()-1)
			if wider.Masked() != wider || !s.Contains(LastOf(wider)) {
				break
			}
			p = wider
		}
		out = append(out, p)
		from = LastOf(p).Next()
	}
	return out
}

// LastOf returns the highest address of a prefix.
func LastOf(p netip.Prefix) netip.Addr {
	if !p.IsValid() {
		return netip.Addr{}
	}
	bytes := p.Addr().As16()
	hostBits := p.Addr().BitLen() - p.Bits()
	for i := len(bytes) - 1; hostBits > 0; i-- {
		bytes[i] |= 0xff >> max(8-hostBits, 0)
		hostBits -= 8
	}
	if p.Addr().Is4() {
		return netip.AddrFrom16(bytes).Unmap()
	}
	return netip.AddrFrom16(bytes)
}

// Of returns the fewest spans that have exactly these distinct addresses, sorted.
func Of(addrs []netip.Addr) (spans []Span) {
	for _, a := range slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare) {
		if n := len(spans); n > 0 && spans[n-1].Last.Next() == a {
			spans[n-1].Last = a
			continue
		}
		spans = append(spans, Span{a, a})
	}
	return spans
}

// PrefixesOf is like Of, but returns prefixes.
func PrefixesOf(addrs []netip.Addr) (prefixes []netip.Prefix) {
	for _, s := range Of(addrs) {
		prefixes = append(prefixes, s.Prefixes()...)
	}
	return prefixes
}

// Expand parses spans and returns their addresses. It is an error if they have more than limit.
func Expand(texts []string, limit int) (addrs []netip.Addr, err error) {
	for _, text := range texts {
		s, err := Parse(text)
		if err != nil {
			return nil, fmt.Errorf("invalid value %.200q: %w", text, err)
		}
		for a := s.First; s.Contains(a); a = a.Next() {
			if len(addrs) == limit {
				return nil, fmt.Errorf("invalid value %.200q: at most %d addresses are possible in all", text, limit)
			}
			addrs = append(addrs, a)
		}
	}
	return addrs, nil
}
