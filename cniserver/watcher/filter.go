// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"encoding/binary"
	"net"
	"slices"
	"strings"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

// class is a kind of frames that can be muted on its own, so that a flood of one kind
// doesn't drown the others. Values can be combined.
type class uint8

const (
	// replies are messages of DHCP servers to the guest.
	replies class = 1 << iota
	// messages are the guest's messages to DHCP servers, and those that only a server
	// should send but the guest does.
	messages
	// noise is the guest's ARP and RARP, and frames that are not from its MAC address.
	noise
	// neighbors is the guest's neighbor discovery (RFC 4861).
	neighbors
	// announcements are advertisements to everybody, in which other stations say which addresses they have.
	announcements
	// virtualMACs are the guest's frames from virtual MAC addresses of VRRP, which can send a hundred in a second.
	virtualMACs

	everything = replies | messages | noise | neighbors | announcements | virtualMACs
)

func (c class) String() string {
	var out []string
	for i, name := range []string{"replies to DHCP clients", "DHCP messages", "ARP or forged frames", "neighbor discovery", "advertisements from other stations", "frames from a virtual MAC address"} {
		if c&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return strings.Join(out, ", ")
}

// How many bytes of a frame are kept: all, or enough for an ARP frame.
const (
	whole = 0xffff
	head  = 64
)

// filter accepts the frames of the heard classes on the port with this MAC address. It
// drops frames with a VLAN tag, even one that only sets a priority: the kernel has
// removed the tag from the data, and OVN drops such frames. A server's broadcast to
// another client wakes nobody, however many ports it goes to.
func filter(mac net.HardwareAddr, heard class) []bpf.Instruction {
	fromGuest, toGuest := fromGuest(mac, heard), toGuest(mac, heard)
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}},
		require(bpf.JumpEqual, 0),
		[]bpf.Instruction{
			bpf.LoadExtension{Num: bpf.ExtType},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: uint8(len(fromGuest))},
		},
		fromGuest,
		toGuest,
	)
}

func fromGuest(mac net.HardwareAddr, heard class) []bpf.Instruction {
	isOwn := func(val uint32) []bpf.Instruction {
		if heard&noise != 0 {
			return accept(bpf.JumpNotEqual, val, head)
		}
		return require(bpf.JumpEqual, val)
	}
	out := slices.Concat(
		fromVirtualMAC(mac, heard),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 6, Size: 4}},
		isOwn(binary.BigEndian.Uint32(mac)),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 10, Size: 2}},
		isOwn(uint32(binary.BigEndian.Uint16(mac[4:]))),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}},
	)
	if heard&noise != 0 {
		out = slices.Concat(out, accept(bpf.JumpEqual, unix.ETH_P_ARP, head), accept(bpf.JumpEqual, unix.ETH_P_RARP, head))
	}
	if heard&neighbors != 0 {
		out = append(out, discovery(nil, neighborSolicit, neighborAdvert)...)
	}
	if heard&messages != 0 {
		out = slices.Concat(out, datagrams(fragmentOffset), // a first fragment shows that the guest hides a message
			[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}}, // destination port
			accept(bpf.JumpEqual, dhcpv4.ServerPort, whole),
			[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}}, // source port
			accept(bpf.JumpEqual, dhcpv4.ServerPort, whole),
		)
	}
	return append(out, bpf.RetConstant{Val: 0})
}

func toGuest(mac net.HardwareAddr, heard class) []bpf.Instruction {
	var out []bpf.Instruction
	if heard&announcements != 0 {
		// Advertisements to the guest alone answer its questions, and are of no interest.
		toAll := slices.Concat([]bpf.Instruction{bpf.LoadAbsolute{Off: 0, Size: 1}}, require(bpf.JumpBitsSet, 1))
		out = append([]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}}, discovery(toAll, routerAdvert, neighborAdvert)...)
	}
	if heard&replies == 0 {
		return append(out, bpf.RetConstant{Val: 0})
	}
	const chaddr = ether.HeaderLen + 8 + 28 // after the UDP header; X adds the IPv4 header
	return slices.Concat(out, datagrams(moreFragments|fragmentOffset),
		[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen, Size: 4}},
		require(bpf.JumpEqual, dhcpv4.ServerPort<<16|dhcpv4.ClientPort),
		[]bpf.Instruction{bpf.LoadIndirect{Off: chaddr, Size: 4}},
		require(bpf.JumpEqual, binary.BigEndian.Uint32(mac)),
		[]bpf.Instruction{bpf.LoadIndirect{Off: chaddr + 4, Size: 2}},
		require(bpf.JumpEqual, uint32(binary.BigEndian.Uint16(mac[4:]))),
		[]bpf.Instruction{bpf.RetConstant{Val: whole}},
	)
}

// Bits of the IPv4 header's field for fragments (RFC 791).
const (
	moreFragments  = 0x2000
	fragmentOffset = 0x1fff
)

// datagrams lets only UDP over IPv4 go on, with none of the given bits in the field for fragments. It
// puts the length of the IPv4 header into X.
func datagrams(without uint32) []bpf.Instruction {
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}},
		require(bpf.JumpEqual, unix.ETH_P_IP),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: ether.HeaderLen + 9, Size: 1}},
		require(bpf.JumpEqual, unix.IPPROTO_UDP),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}},
		require(bpf.JumpBitsNotSet, without),
		[]bpf.Instruction{bpf.LoadMemShift{Off: ether.HeaderLen}},
	)
}

// require drops the frame unless the loaded value passes the test.
func require(test bpf.JumpTest, val uint32) []bpf.Instruction {
	return []bpf.Instruction{bpf.JumpIf{Cond: test, Val: val, SkipTrue: 1}, bpf.RetConstant{Val: 0}}
}

// accept keeps the given number of bytes of the frame if the loaded value passes the test.
func accept(test bpf.JumpTest, val, bytes uint32) []bpf.Instruction {
	return []bpf.Instruction{bpf.JumpIf{Cond: test, Val: val, SkipFalse: 1}, bpf.RetConstant{Val: bytes}}
}
