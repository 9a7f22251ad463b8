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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// frameClass is a kind of frames that a port's BPF filter can block separately, so that a flood of one kind doesn't drown the
// others. Values can be combined.
type frameClass uint8

const (
	// replies are messages of DHCP servers to the guest.
	replies frameClass = 1 << iota
	// messages are the guest's messages to DHCP servers, and those that only a server
	// should send but the guest does.
	messages
	// arpAndForeign is the guest's ARP and RARP, and frames that are not from its MAC address.
	arpAndForeign
	// neighbors is the guest's neighbor discovery (RFC 4861).
	neighbors
	// announcements are advertisements to all hosts, in which other hosts say which addresses they have.
	announcements
	// virtualMACs are the guest's frames from virtual MAC addresses of VRRP, which can send a hundred in a second.
	virtualMACs
	// dadAnswers are the advertisements to all hosts for addresses that the guest has probed. They don't count as announcements.
	dadAnswers

	allClasses = replies | messages | arpAndForeign | neighbors | announcements | virtualMACs | dadAnswers
)

func (c frameClass) String() string {
	var out []string
	for i, name := range []string{"replies to DHCP clients", "DHCP messages", "ARP or forged frames", "neighbor discovery", "advertisements from other hosts", "frames from a virtual MAC address", "advertisements for the guest's addresses"} {
		if c&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return strings.Join(out, ", ")
}

// These are the numbers of bytes that the filter keeps of a frame: all, or enough for an ARP frame.
const (
	wholeFrame = 0xffff
	frameHead  = 64
)

// portFilter returns the BPF program that accepts the enabled kinds of frames on a port.
// A server's broadcast to another client wakes no goroutine, however many ports it goes to.
func portFilter(p Port, enabled frameClass) []bpf.Instruction {
	fromGuest := slices.Concat(dropFrom(p.FurtherMACs), dropFrom(p.stations), filterFromGuest(p, enabled))
	if p.HearsClients {
		keepWholeFrames(fromGuest)
	}
	toGuest := filterToGuest(p.MAC, enabled)
	if enabled&(announcements|dadAnswers) == dadAnswers {
		toGuest = append(acceptDADAnswers(p.probed), toGuest...)
	}
	return filterByDirection(fromGuest, toGuest)
}

// filterByDirection joins the programs for both directions. It drops frames with a VLAN tag, even one that only sets a priority:
// the kernel has removed the tag from the data, and OVN drops such frames.
func filterByDirection(fromGuest, toGuest []bpf.Instruction) []bpf.Instruction {
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}},
		dropUnless(bpf.JumpEqual, 0),
		[]bpf.Instruction{
			bpf.LoadExtension{Num: bpf.ExtType},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipFalse: 1},
			bpf.Jump{Skip: uint32(len(fromGuest))}, // a conditional jump can skip only 255 instructions
		},
		fromGuest,
		toGuest,
	)
}

// dropFrom returns BPF instructions that drop the frames from these MAC addresses. Other frames fall through.
func dropFrom(macs []net.HardwareAddr) []bpf.Instruction {
	if len(macs) == 0 {
		return nil
	}
	out := storeSourceMAC()
	for _, mac := range macs {
		out = append(out, ifStoredMAC(mac, bpf.RetConstant{Val: 0})...)
	}
	return out
}

// storeMAC returns BPF instructions that put the first four and the last two bytes of a MAC address into scratch memory. The kernel
// translates each load from a frame into many instructions, so a long list with loads of its own could exceed net.core.optmem_max.
func storeMAC(loadFirst, loadLast bpf.Instruction) []bpf.Instruction {
	return []bpf.Instruction{loadFirst, bpf.StoreScratch{N: 0}, loadLast, bpf.StoreScratch{N: 1}}
}

func storeSourceMAC() []bpf.Instruction {
	return storeMAC(bpf.LoadAbsolute{Off: 6, Size: 4}, bpf.LoadAbsolute{Off: 10, Size: 2})
}

// ifStoredMAC returns BPF instructions that run body only if storeMAC has stored this address.
func ifStoredMAC(mac net.HardwareAddr, body ...bpf.Instruction) []bpf.Instruction {
	return append([]bpf.Instruction{
		bpf.LoadScratch{N: 0},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(mac), SkipFalse: uint8(2 + len(body))},
		bpf.LoadScratch{N: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(binary.BigEndian.Uint16(mac[4:])), SkipFalse: uint8(len(body))},
	}, body...)
}

func filterFromGuest(p Port, enabled frameClass) []bpf.Instruction {
	mac := p.MAC
	isOwn := func(val uint32) []bpf.Instruction {
		if enabled&arpAndForeign != 0 {
			return acceptIf(bpf.JumpNotEqual, val, frameHead)
		}
		return dropUnless(bpf.JumpEqual, val)
	}
	out := slices.Concat(
		filterFromVirtualMAC(mac, enabled),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 6, Size: 4}},
		isOwn(binary.BigEndian.Uint32(mac)),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 10, Size: 2}},
		isOwn(uint32(binary.BigEndian.Uint16(mac[4:]))),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}},
	)
	if enabled&arpAndForeign != 0 {
		out = slices.Concat(out, acceptIf(bpf.JumpEqual, unix.ETH_P_ARP, frameHead), acceptIf(bpf.JumpEqual, unix.ETH_P_RARP, frameHead))
	}
	if enabled&neighbors != 0 {
		out = append(out, acceptNeighborDiscovery(nil, neighborSolicit, neighborAdvert)...)
	}
	if enabled&messages != 0 {
		out = append(out, dropUnlessUDP(fragmentOffset)...) // a first fragment shows that the guest hides a message
		if p.IgnoresOtherClients {
			out = append(out, dropUnlessClient(mac)...)
		}
		out = slices.Concat(out,
			[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}}, // destination port
			acceptIf(bpf.JumpEqual, dhcpv4.ServerPort, wholeFrame),
			[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}}, // source port
			acceptIf(bpf.JumpEqual, dhcpv4.ServerPort, wholeFrame),
		)
	}
	return append(out, bpf.RetConstant{Val: 0})
}

func filterToGuest(mac net.HardwareAddr, enabled frameClass) []bpf.Instruction {
	var out []bpf.Instruction
	if enabled&announcements != 0 {
		// Unicast advertisements only answer the guest's solicitations, and are of no interest.
		toAll := slices.Concat([]bpf.Instruction{bpf.LoadAbsolute{Off: 0, Size: 1}}, dropUnless(bpf.JumpBitsSet, 1))
		out = append([]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}}, acceptNeighborDiscovery(toAll, routerAdvert, neighborAdvert)...)
	}
	if enabled&replies == 0 {
		return append(out, bpf.RetConstant{Val: 0})
	}
	return slices.Concat(out, dropUnlessReply(), dropUnlessClient(mac), []bpf.Instruction{bpf.RetConstant{Val: wholeFrame}})
}

// dropUnlessReply returns BPF instructions that drop everything but a DHCP server's unfragmented messages to a client.
func dropUnlessReply() []bpf.Instruction {
	return slices.Concat(
		dropUnlessUDP(moreFragments|fragmentOffset),
		[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen, Size: 4}},
		dropUnless(bpf.JumpEqual, dhcpv4.ServerPort<<16|dhcpv4.ClientPort),
	)
}

// chaddrOffset is the place of chaddr in a frame, without the length of the IPv4 header.
const chaddrOffset = ether.HeaderLen + 8 + 28

// dropUnlessClient returns BPF instructions that drop a DHCP message with another chaddr. They follow dropUnlessUDP.
func dropUnlessClient(mac net.HardwareAddr) []bpf.Instruction {
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadIndirect{Off: chaddrOffset, Size: 4}},
		dropUnless(bpf.JumpEqual, binary.BigEndian.Uint32(mac)),
		[]bpf.Instruction{bpf.LoadIndirect{Off: chaddrOffset + 4, Size: 2}},
		dropUnless(bpf.JumpEqual, uint32(binary.BigEndian.Uint16(mac[4:]))),
	)
}

// Bits of the IPv4 header's field for fragments (RFC 791).
const (
	moreFragments  = 0x2000
	fragmentOffset = 0x1fff
)

// dropUnlessUDP returns filter instructions that drop everything but UDP over IPv4 with none of the given bits in the
// fragment field. They put the length of the IPv4 header into register X.
func dropUnlessUDP(without uint32) []bpf.Instruction {
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: 12, Size: 2}},
		dropUnless(bpf.JumpEqual, unix.ETH_P_IP),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: ether.HeaderLen + 9, Size: 1}},
		dropUnless(bpf.JumpEqual, unix.IPPROTO_UDP),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}},
		dropUnless(bpf.JumpBitsNotSet, without),
		[]bpf.Instruction{bpf.LoadMemShift{Off: ether.HeaderLen}},
	)
}

// dropUnless returns BPF instructions that drop the frame unless the loaded value passes the test.
func dropUnless(test bpf.JumpTest, val uint32) []bpf.Instruction {
	return []bpf.Instruction{bpf.JumpIf{Cond: test, Val: val, SkipTrue: 1}, bpf.RetConstant{Val: 0}}
}

// acceptIf returns BPF instructions that keep the given number of bytes of the frame if the loaded value passes the test.
func acceptIf(test bpf.JumpTest, val, bytes uint32) []bpf.Instruction {
	return []bpf.Instruction{bpf.JumpIf{Cond: test, Val: val, SkipFalse: 1}, bpf.RetConstant{Val: bytes}}
}
