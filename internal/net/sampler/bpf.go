// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
)

// A program is a part of a BPF program. Unless it returns, the instruction after it runs next.
type program = []bpf.Instruction

// A condition holds if each of its comparisons does.
type condition []comparison

// A comparison holds if load leaves the value in register A.
type comparison struct {
	load  program
	value uint32
}

// hasBits returns the condition that a frame has the first bits of data at an offset.
func hasBits(offset uint32, data []byte, bits int) (c condition) {
	for bits > 0 {
		size := min(len(data), 4)
		var value uint32
		for _, b := range data[:size] {
			value = value<<8 | uint32(b)
		}
		load := program{bpf.LoadAbsolute{Off: offset, Size: size}}
		if unused := 8*size - bits; unused > 0 {
			load = append(load, bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: uint32(unused)})
			value >>= unused
		}
		c = append(c, comparison{load, value})
		offset += uint32(size)
		data = data[size:]
		bits -= 8 * size
	}
	return c
}

func hasBytes(offset uint32, data ...byte) condition { return hasBits(offset, data, 8*len(data)) }

// storeMAC returns a program that copies a frame's MAC address into scratch memory, for hasStoredMAC. The kernel expands each
// load from a frame into many instructions, so a long list of hasBytes would exceed net.core.optmem_max.
func storeMAC(offset uint32) program {
	return program{
		bpf.LoadAbsolute{Off: offset, Size: 2}, bpf.StoreScratch{Src: bpf.RegA, N: 0},
		bpf.LoadAbsolute{Off: offset + 2, Size: 4}, bpf.StoreScratch{Src: bpf.RegA, N: 1},
	}
}

func hasStoredMAC(mac net.HardwareAddr) condition {
	return condition{
		{program{bpf.LoadScratch{Dst: bpf.RegA, N: 1}}, binary.BigEndian.Uint32(mac[2:])},
		{program{bpf.LoadScratch{Dst: bpf.RegA, N: 0}}, uint32(binary.BigEndian.Uint16(mac))},
	}
}

func hasEtherType(kind uint16) condition { return hasBytes(etherType, byte(kind>>8), byte(kind)) }

// isWithin returns a condition for each prefix of the family whose addresses have this length in bytes.
func isWithin(offset uint32, length int, prefixes []netip.Prefix) (all []condition) {
	for _, p := range prefixes {
		if p.Addr().BitLen() == 8*length {
			all = append(all, hasBits(offset, p.Addr().AsSlice(), p.Bits()))
		}
	}
	return all
}

// then returns a program that runs one instruction if the condition holds.
func (c condition) then(instruction bpf.Instruction) program {
	p := program{instruction}
	for _, test := range slices.Backward(c) {
		p = slices.Concat(test.load, program{bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: test.value, SkipTrue: uint8(len(p))}}, p)
	}
	return p
}

// unlessAny returns a program that runs body unless one of the conditions holds.
func unlessAny(conditions []condition, body program) program {
	for _, c := range slices.Backward(conditions) {
		body = append(c.then(skip(body)), body...)
	}
	return body
}

// ifAny returns a program that runs body if one of the conditions holds.
func ifAny(conditions []condition, body program) program {
	return append(unlessAny(conditions, program{skip(body)}), body...)
}

// ifElse returns a program that runs one of two others.
func ifElse(c condition, body, otherwise program) program {
	return append(ifAny([]condition{c}, append(slices.Clip(body), skip(otherwise))), otherwise...)
}

func skip(p program) bpf.Instruction { return bpf.Jump{Skip: uint32(len(p))} }
