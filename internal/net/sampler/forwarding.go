// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// forwardedInterval is the minimum time between two samples of a port that count as forwarded.
	forwardedInterval = time.Minute
	// maxClaimed is how many of a port's claimed addresses are remembered.
	maxClaimed = 8
)

// Forwarding decides which samples of a port are packets that it forwards for other hosts. The zero value is ready, and is
// safe for concurrent use.
type Forwarding struct {
	mu sync.Mutex
	// claimed are the addresses that the port has last claimed as its own. The caller may not know them yet.
	claimed    []netip.Prefix
	quietUntil time.Time
}

// NoteClaim records that the port has claimed an address by ARP or neighbor discovery.
func (f *Forwarding) NoteClaim(addr netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr.IsGlobalUnicast() && !covers(f.claimed, addr) {
		f.claimed = append(f.claimed[max(0, len(f.claimed)+1-maxClaimed):], netip.PrefixFrom(addr, addr.BitLen()))
	}
}

// Expected returns the sources whose packets don't count as forwarded: the allowed and the claimed ones, and those that a
// host uses before it has an address. Nothing counts in a family without allowed sources.
func (f *Forwarding) Expected(now time.Time, allowed []netip.Prefix) []netip.Prefix {
	f.mu.Lock()
	defer f.mu.Unlock()
	expected := slices.Concat(allowed, f.claimed)
	for _, text := range []string{"0.0.0.0/32", "169.254.0.0/16", "::/128", "fe80::/10"} {
		expected = append(expected, netip.MustParsePrefix(text))
	}
	for _, text := range []string{"0.0.0.0/0", "::/0"} {
		family := netip.MustParsePrefix(text)
		if now.Before(f.quietUntil) || !slices.ContainsFunc(allowed, family.Overlaps) {
			expected = append(expected, family)
		}
	}
	return expected
}

// Take reports whether a sample counts as forwarded. If it does, no other one does for a minute.
func (f *Forwarding) Take(now time.Time, allowed []netip.Prefix, s Sample) bool {
	if s.Tagged || !s.Source.IsValid() || s.ClaimsSource() || covers(f.Expected(now, allowed), s.Source) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.quietUntil = now.Add(forwardedInterval)
	return true
}
