// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package sampler

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// TestLongListsLab checks that the kernel takes a filter for lists of any length, and that it accepts what is not allowed.
func TestLongListsLab(t *testing.T) {
	runtime.LockOSThread() // for good, so that the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	// Before Linux 6.8 a namespace lacks the setting, and this is its default.
	if err := os.WriteFile("/proc/sys/net/core/optmem_max", []byte("20480"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	for _, length := range []int{129, 2000} {
		var many []netip.Prefix
		for i := range length {
			many = append(many, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 7), 0, byte(2 * i)}), 32))
		}
		own := prefixes("192.0.2.7/32")
		for name, allowed := range map[string]Allowed{
			"on the link":        {Sources: own, OnLink: many},
			"on a router's link": {Sources: own, OnLink: many, Routed: prefixes("10.0.0.0/8")},
			"routed":             {Sources: own, Routed: many},
			"own":                {Sources: append(own, many...)},
		} {
			allowed.MACs = []net.HardwareAddr{guestMAC}
			fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(fd)
			s := &socket{Port: Port{Allowed: func() Allowed { return allowed }}}
			s.attach = func(filter program) error { return ether.AttachFilter(fd, filter) }
			if err := s.updateFilter(); err != nil {
				t.Errorf("%d addresses, %s: %v", length, name, err)
				continue
			}
			if accepts(t, s.filter, from("192.0.2.7"), untagged) {
				t.Errorf("%d addresses, %s: the port's first address is sampled", length, name)
			}
			for _, addr := range []netip.Addr{ip("192.0.2.8"), many[0].Addr(), many[length-1].Addr(), many[length-1].Addr().Next()} {
				frame := from(addr.String())
				if sample, _ := parse(frame, untagged); !allowed.Allows(sample) && !accepts(t, s.filter, frame, untagged) {
					t.Errorf("%d addresses, %s: %s is neither allowed nor sampled", length, name, addr)
				}
			}
		}
	}
}
