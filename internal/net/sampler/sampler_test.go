// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Before Linux 6.8, net.core.optmem_max is one setting for all namespaces, so this test imitates the kernel's accounting.
func TestSamplingOutlastsLackOfSocketMemory(t *testing.T) {
	const room = 300 // instructions
	attached, rejected := 0, 0
	s := &socket{Port: Port{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Expected: func() []netip.Prefix { return nil }}}
	s.attach = func(filter []bpf.Instruction) error {
		if attached+len(filter) > room {
			rejected++
			return unix.ENOMEM
		}
		attached = len(filter)
		return nil
	}
	for source := netip.MustParseAddr("2001:db8::1"); rejected == 0 && len(s.sampled) < maxSamples; source = source.Next() {
		s.sampled = append(s.sampled, netip.PrefixFrom(source, 128))
		if err := s.updateFilter(); err != nil {
			t.Fatalf("after %d sources: %v", len(s.sampled), err)
		}
	}
	if rejected == 0 || attached != 1 {
		t.Fatalf("%d filters were rejected, and the present one has %d instructions; want one that drops everything", rejected, attached)
	}
	s.sampled = nil
	if err := s.updateFilter(); err != nil || attached == 1 {
		t.Errorf("sampling doesn't go on in the next window; the error is %v", err)
	}
}
