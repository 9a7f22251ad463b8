// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package policy

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// TestGuestSlots checks that an open port can use the address of its own slot, but not that of another open port.
func TestGuestSlots(t *testing.T) {
	onEachRelease(t, func(t *testing.T, s site) {
		slots, gateway := networkRows()["guard-slots"], s.Phys.Gateway.String()
		theirs, own := s.Phys.Host(31).String(), s.Phys.Host(32).String()
		s.write([]nbdb.Rows{networkRows()["guard-guests"], slots})
		s.change("add", testNetwork.OpenGuests(), append(OpenGuestsPadding(), mac1, mac2)...)
		for i, member := range []string{mac1, theirs, mac2, own} {
			s.change("add", slots.AddressSets[i], member)
		}
		address := func(do, address string) {
			s.run(s.InNetns(t.Context(), "pod2", "ip", "address", do, address+"/"+strconv.Itoa(s.Phys.Subnet.Bits()), "dev", "eth0"))
		}
		address("add", theirs)
		if s.answers("pod2", gateway) {
			t.Error("an open port uses the address of another")
		}
		address("del", theirs)
		address("add", own)
		if !s.reaches("pod2", gateway) {
			t.Error("an open port can't use its own address")
		}
	})
}

// TestGuestGuardIsIncremental checks that ovn-controller keeps the flows for all pinned addresses when a port opens and
// is pinned. It logs the address sets whose flows it makes anew.
func TestGuestGuardIsIncremental(t *testing.T) {
	onEachRelease(t, func(t *testing.T, s site) {
		open, pinned := testNetwork.OpenGuests(), testNetwork.PinnedAddresses()
		s.write([]nbdb.Rows{networkRows()["guard-guests"]})
		s.change("add", open, OpenGuestsPadding()...)
		s.change("add", pinned, "192.0.2.1", "192.0.2.2")
		s.run(s.Nodes[0].Command(t.Context(), "ovs-appctl", "-t", "ovn-controller", "vlog/set", "main:console:dbg"))
		remade := func() bool {
			log, err := os.ReadFile(filepath.Join(s.Nodes[0].Dir, "ovn-controller.log"))
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(string(log), "Can't incrementally handle the change of address set")
		}
		s.change("add", open, mac1)
		s.change("remove", open, mac1)
		s.change("add", pinned, "192.0.2.3")
		s.change("remove", pinned, "192.0.2.3")
		if remade() {
			t.Error("ovn-controller has made the guard's flows anew")
		}
		s.change("remove", open, OpenGuestsPadding()...)
		if !remade() {
			t.Error("ovn-controller doesn't log that it makes flows anew")
		}
	})
}
