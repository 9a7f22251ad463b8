// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

// askInOrder sends an ARP probe for each address, and returns the first one that is answered; the zero Addr for
// none. A guest answers in order, so the answer for a later address shows at once that it lacks the earlier ones.
func askInOrder(conn *packet.Conn, asker net.HardwareAddr, addrs ...netip.Addr) (netip.Addr, error) {
	nobody := netip.IPv4Unspecified()
	if err := conn.SetDeadline(time.Now().Add(checkWait)); err != nil {
		return netip.Addr{}, err
	}
	for _, addr := range addrs {
		if _, err := conn.WriteTo(ether.ARPRequest(asker, nobody, addr), &packet.Addr{HardwareAddr: ether.Broadcast()}); err != nil {
			return netip.Addr{}, err
		}
	}
	frame := make([]byte, ether.HeaderLen+ether.ARPLen)
	for {
		n, _, err := conn.ReadFrom(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return netip.Addr{}, nil
		}
		if err != nil {
			return netip.Addr{}, err
		}
		for _, addr := range addrs {
			if _, ok := ether.ParseARPReply(frame[:n], nobody, addr); ok {
				return addr, nil
			}
		}
	}
}

// onlyARP is the filter of a socket for all protocols. One for ARP alone gets nothing from a port of the kernel's
// Open vSwitch, which takes the frames first.
var onlyARP, _ = bpf.Assemble([]bpf.Instruction{
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.TypeARP, SkipFalse: 1},
	bpf.RetConstant{Val: ether.HeaderLen + ether.ARPLen},
	bpf.RetConstant{},
})
