// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestDuplicateIn(t *testing.T) {
	addr := netip.MustParseAddr("2001:db8::5")
	message := func(kind uint16, flags byte) []byte {
		head := make([]byte, unix.SizeofNlMsghdr+unix.SizeofIfAddrmsg)
		binary.NativeEndian.PutUint16(head[4:], kind)
		head[unix.SizeofNlMsghdr], head[unix.SizeofNlMsghdr+2] = unix.AF_INET6, flags
		return append(head, nl.NewRtAttr(unix.IFA_ADDRESS, addr.AsSlice()).Serialize()...)
	}
	if got := parseDuplicateAddr(message(unix.RTM_DELADDR, unix.IFA_F_DADFAILED|unix.IFA_F_TENTATIVE)); got != addr {
		t.Errorf("got %v", got)
	}
	for _, other := range [][]byte{nil, message(unix.RTM_DELADDR, 0), message(unix.RTM_NEWADDR, unix.IFA_F_DADFAILED)} {
		if got := parseDuplicateAddr(other); got.IsValid() {
			t.Errorf("%x: got %v", other, got)
		}
	}
}
