// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Before Linux 6.8, net.core.optmem_max is one setting for all namespaces, so this test imitates the kernel's accounting.
func TestSamplingOutlastsLackOfSocketMemory(t *testing.T) {
	const room = 300 // instructions
	attached, rejected := 0, 0
	s := &socket{Port: Port{Allowed: func() Allowed { return Allowed{} }}}
	s.attach = func(filter []bpf.Instruction) error {
		if attached+len(filter) > room {
			rejected++
			return unix.ENOMEM
		}
		attached = len(filter)
		return nil
	}
	for source := netip.MustParseAddr("2001:db8::1"); rejected == 0 && len(s.muted) < maxSenders; source = source.Next() {
		_, sentBy := parse(from(source.String()), untagged)
		s.muted = append(s.muted, sentBy)
		if err := s.updateFilter(); err != nil {
			t.Fatalf("after %d sources: %v", len(s.muted), err)
		}
	}
	if rejected == 0 || attached != 1 {
		t.Fatalf("%d filters were rejected, and the present one has %d instructions; want one that drops everything", rejected, attached)
	}
	s.muted = nil
	if err := s.updateFilter(); err != nil || attached == 1 {
		t.Errorf("sampling doesn't go on in the next window; the error is %v", err)
	}
}

func TestFilterThatNeverFitsIsAnError(t *testing.T) {
	s := &socket{Port: Port{Allowed: func() Allowed { return Allowed{} }}}
	s.attach = func(filter program) error {
		if len(filter) > 1 {
			return unix.ENOMEM
		}
		return nil
	}
	if err := s.updateFilter(); !errors.Is(err, unix.ENOMEM) {
		t.Errorf("got the error %v, want ENOMEM", err)
	}
}

func TestFloodCostsFewReads(t *testing.T) {
	for sources, want := range map[int]int{1: framesPerSender, 3: 3 * framesPerSender, 250: maxSenders} {
		synctest.Test(t, func(t *testing.T) {
			s := &socket{Port: Port{Allowed: func() Allowed { return Allowed{} }}, sampled: map[sender]int{}, filter: program{accept}}
			s.attach = func(program) error { return nil }
			reads := 0
			for i := range 1000 {
				frame := from(fmt.Sprint("192.0.2.", i%sources))
				if !accepts(t, s.filter, frame, untagged) {
					continue
				}
				reads++
				if err := s.take(t.Context(), frame, untagged, func(Sample, bool) {}); err != nil {
					t.Fatal(err)
				}
			}
			if reads != want {
				t.Errorf("a flood from %d sources costs %d reads, want %d", sources, reads, want)
			}
		})
	}
}
