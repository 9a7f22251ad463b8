// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Forwarded is an IP packet that the guest has sent from an address outside Port.Sources. It is reported at most once a
// minute, and not for an address that the guest has recently claimed by ARP or neighbor discovery.
type Forwarded struct{ Source netip.Addr }

func (Forwarded) sighting() {}

const (
	// forwardedInterval is how long the filter blocks forwarded packets after one has been reported.
	forwardedInterval = time.Minute
	// sourcesInterval is the longest time between two calls of Port.Sources.
	sourcesInterval = 5 * time.Second
	// maxClaimed is how many of the guest's claimed addresses are remembered.
	maxClaimed = 8

	// These are the offsets of the source addresses in a frame.
	ipv4Source = ether.HeaderLen + 12
	ipv6Source = ether.HeaderLen + 8
)

// forwardingWatch is what a portSocket knows about the sources of the guest's packets.
type forwardingWatch struct {
	// claimed are the addresses that the guest has last claimed as its own. The caller may not know them yet.
	claimed []netip.Prefix
	// quietUntil is when the next forwarded packet may be reported, and nextUpdate when updateSources is due.
	quietUntil, nextUpdate time.Time
}

// forwardedSource returns the source address of a frame that filterForwarded has accepted, and else the zero Addr. The
// filter cuts these frames off after that address, and no other frames of interest are so short.
func forwardedSource(frame []byte) netip.Addr {
	switch {
	case len(frame) == ipv4Source+4 && ether.Type(frame) == unix.ETH_P_IP:
		return netip.AddrFrom4([4]byte(frame[ipv4Source:]))
	case len(frame) == ipv6Source+16 && ether.Type(frame) == unix.ETH_P_IPV6:
		return netip.AddrFrom16([16]byte(frame[ipv6Source:]))
	}
	return netip.Addr{}
}

// noteClaim remembers the address that a sighting shows the guest to claim, if there is one.
func (f *forwardingWatch) noteClaim(seen Sighting) {
	var addr netip.Addr
	switch seen := seen.(type) {
	case ARP:
		addr = seen.Sender
	case Neighbor:
		addr = seen.Addr
	}
	host := netip.PrefixFrom(addr, addr.BitLen())
	if addr.IsGlobalUnicast() && !slices.Contains(f.claimed, host) {
		f.claimed = append(f.claimed[max(0, len(f.claimed)+1-maxClaimed):], host)
	}
}

// expectedSources returns the sources that are of no interest: those of the caller, and of the same families the claimed
// addresses and those that a host uses before it has an address.
func (f *forwardingWatch) expectedSources(sources []netip.Prefix) []netip.Prefix {
	further := slices.Clone(f.claimed)
	for _, text := range []string{"0.0.0.0/32", "169.254.0.0/16", "::/128", "fe80::/10"} {
		further = append(further, netip.MustParsePrefix(text))
	}
	further = slices.DeleteFunc(further, func(p netip.Prefix) bool { return len(ofFamily(sources, p.Addr().BitLen())) == 0 })
	return podnet.MergePrefixes(slices.Concat(sources, further))
}

func ofFamily(prefixes []netip.Prefix, bits int) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return p.Addr().BitLen() != bits })
}

// updateSources asks the caller for the guest's sources, and changes the filter if they have changed.
func (t *portSocket) updateSources(now time.Time) error {
	if t.Sources == nil {
		return nil
	}
	t.forwarding.nextUpdate = now.Add(sourcesInterval)
	var expected []netip.Prefix
	if !now.Before(t.forwarding.quietUntil) {
		expected = t.forwarding.expectedSources(t.Sources())
	}
	if slices.Equal(expected, t.expected) {
		return nil
	}
	t.expected = expected
	return ether.AttachFilter(t.fd, portFilter(t.Port, t.enabled))
}

// handleForwarded reports a packet from an unexpected source, unless the filter that has accepted it is out of date.
func (t *portSocket) handleForwarded(now time.Time, source netip.Addr, report func(Sighting)) error {
	if err := t.updateSources(now); err != nil {
		return err
	}
	expected := ofFamily(t.expected, source.BitLen())
	if len(expected) == 0 || podnet.PrefixesCover(expected, netip.PrefixFrom(source, source.BitLen())) {
		return nil
	}
	t.forwarding.quietUntil = now.Add(forwardedInterval)
	err := t.updateSources(now) // before the report, which may have to wait
	report(Forwarded{source})
	return err
}

// filterForwarded returns BPF instructions that accept the beginning of the guest's IP packets from unexpected sources.
// Other frames fall through, and so do DHCP and neighbor discovery, which have classes of their own.
func filterForwarded(p Port, enabled frameClass) []bpf.Instruction {
	if enabled&forwarded == 0 || len(p.expected) == 0 {
		return nil
	}
	notDHCP := slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: ether.HeaderLen + 9, Size: 1}},
		acceptIf(bpf.JumpNotEqual, unix.IPPROTO_UDP, ipv4Source+4),
		[]bpf.Instruction{bpf.LoadMemShift{Off: ether.HeaderLen}},
		ifNotEqual(bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}, dhcpv4.ServerPort, slices.Concat(
			[]bpf.Instruction{bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}},
			acceptIf(bpf.JumpNotEqual, dhcpv4.ServerPort, ipv4Source+4),
		)),
	)
	notDiscovery := slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: nextHeader, Size: 1}},
		acceptIf(bpf.JumpNotEqual, unix.IPPROTO_ICMPV6, ipv6Source+16),
		[]bpf.Instruction{bpf.LoadAbsolute{Off: icmpType, Size: 1}},
		acceptIf(bpf.JumpLessThan, neighborSolicit, ipv6Source+16),
		acceptIf(bpf.JumpGreaterThan, neighborAdvert, ipv6Source+16),
	)
	etherType := bpf.LoadAbsolute{Off: 12, Size: 2}
	program := slices.Concat(
		ifEqual(etherType, unix.ETH_P_IP, ifOutside(ipv4Source, ofFamily(p.expected, 32), notDHCP)),
		ifEqual(etherType, unix.ETH_P_IPV6, ifOutside(ipv6Source, ofFamily(p.expected, 128), notDiscovery)),
	)
	program = ifEqual(bpf.LoadAbsolute{Off: 10, Size: 2}, uint32(binary.BigEndian.Uint16(p.MAC[4:])), program)
	return ifEqual(bpf.LoadAbsolute{Off: 6, Size: 4}, binary.BigEndian.Uint32(p.MAC), program)
}

// ifOutside returns BPF instructions that skip then unless there are prefixes, and none has the address at offset.
func ifOutside(offset uint32, prefixes []netip.Prefix, then []bpf.Instruction) []bpf.Instruction {
	if len(prefixes) == 0 {
		return nil
	}
	for _, p := range prefixes {
		test := []bpf.Instruction{bpf.Jump{Skip: uint32(len(then))}}
		for word := range (p.Bits() + 31) / 32 {
			compare := []bpf.Instruction{bpf.LoadAbsolute{Off: offset + uint32(4*word), Size: 4}}
			if bits := p.Bits() - 32*word; bits < 32 {
				compare = append(compare, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: uint32(math.MaxUint32) << (32 - bits)})
			}
			value := binary.BigEndian.Uint32(p.Addr().AsSlice()[4*word:])
			compare = append(compare, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: value, SkipTrue: uint8(len(test))})
			test = append(compare, test...)
		}
		then = append(test, then...)
	}
	return then
}

// ifEqual returns BPF instructions that skip then unless load loads the value.
func ifEqual(load bpf.Instruction, value uint32, then []bpf.Instruction) []bpf.Instruction {
	return append([]bpf.Instruction{load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.Jump{Skip: uint32(len(then))}}, then...)
}

// ifNotEqual returns BPF instructions that skip then, which must be short, if load loads the value.
func ifNotEqual(load bpf.Instruction, value uint32, then []bpf.Instruction) []bpf.Instruction {
	return append([]bpf.Instruction{load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: uint8(len(then))}}, then...)
}
