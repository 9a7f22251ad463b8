// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// stationsPerSocket keeps stationsFilter within net.core.optmem_max, and its jumps within 255 instructions.
const stationsPerSocket = podnet.MaxStations

// stationsFilter returns the BPF program that accepts the enabled kinds of frames of each station. It compares MAC addresses
// only for ARP and DHCP, so the cost of other frames doesn't grow with the stations.
func stationsFilter(stations []*watchedPort) []bpf.Instruction {
	source := storeSourceMAC()
	chaddr := storeMAC(bpf.LoadIndirect{Off: chaddrOffset, Size: 4}, bpf.LoadIndirect{Off: chaddrOffset + 4, Size: 2})
	arp := slices.Concat(source, acceptStations(stations, arpAndForeign, frameHead))
	fromGuest := slices.Concat(
		[]bpf.Instruction{
			bpf.LoadAbsolute{Off: 12, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_RARP, SkipFalse: uint8(len(arp))},
		},
		arp,
		dropUnlessUDP(fragmentOffset),
		[]bpf.Instruction{
			bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}, // destination port
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: dhcpv4.ServerPort, SkipTrue: 3},
			bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}, // source port
		},
		dropUnless(bpf.JumpEqual, dhcpv4.ServerPort),
		source,
		acceptStations(stations, messages, wholeFrame),
	)
	return filterByDirection(fromGuest, slices.Concat(dropUnlessReply(), chaddr, acceptStations(stations, replies, wholeFrame)))
}

// acceptStations returns BPF instructions that keep some bytes of the frame if storeMAC has stored the address of a station for
// which a class is enabled, and else drop the frame.
func acceptStations(stations []*watchedPort, c frameClass, bytes uint32) (out []bpf.Instruction) {
	for _, s := range stations {
		if s.enabled&c == 0 {
			continue
		}
		accept := []bpf.Instruction{bpf.RetConstant{Val: bytes}}
		if c == messages && s.IgnoresOtherClients {
			accept = append(dropUnlessClient(s.MAC), accept...)
		}
		out = append(out, ifStoredMAC(s.MAC, accept...)...)
	}
	return append(out, bpf.RetConstant{Val: 0})
}
