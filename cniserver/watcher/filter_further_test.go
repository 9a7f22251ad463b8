// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
)

func TestFilterIgnoresFurtherMACs(t *testing.T) {
	further := []net.HardwareAddr{{2, 0, 0, 0, 7, 1}, {0, 0, 0x5e, 0, 1, 51}}
	vm, err := bpf.NewVM(slices.Concat(dropFrom(further), filterFromGuest(guestMAC(), allClasses)))
	if err != nil {
		t.Fatal(err)
	}
	foreign := []net.HardwareAddr{{2, 0, 0, 0, 7, 2}, {2, 0, 0, 1, 7, 1}, {0, 0, 0x5e, 0, 1, 52}}
	for i, source := range slices.Concat(further, foreign) {
		frame := make([]byte, frameHead)
		copy(frame[6:], source)
		kept, err := vm.Run(frame)
		if wantKept := i >= len(further); err != nil || (kept > 0) != wantKept {
			t.Errorf("of a frame from %s, the filter keeps %d bytes with the error %v", source, kept, err)
		}
	}
}
