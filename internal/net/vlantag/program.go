// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vlantag

import (
	"encoding/binary"
	"fmt"
	"slices"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/cpu"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// The programs have about twenty instructions, which doesn't justify the megabyte that a library would add to the daemon.

// instruction is struct bpf_insn.
type instruction struct {
	code, registers uint8
	offset          int16
	immediate       int32
}

// These numbers are from linux/bpf.h.
const (
	helperVLANPush = 18
	helperVLANPop  = 19
	helperRedirect = 23
	// These are offsets in struct __sk_buff.
	fieldVLANPresent = 20
	fieldVLANTCI     = 24
)

// A function's result is in r0, and its arguments are in r1 and the following registers. At the start, r1 points to the frame.
const (
	r0 = iota
	r1
	r2
	r3
)

// r6 has to point to the frame for readFrame, and keeps its value when that overwrites the arguments.
const r6 = 6

func op(code, destination, source uint8, offset int16, immediate int) instruction {
	registers := source<<4 | destination
	if cpu.IsBigEndian {
		registers = destination<<4 | source
	}
	return instruction{code, registers, offset, int32(immediate)}
}

func set(register uint8, value int) instruction {
	return op(unix.BPF_ALU64|unix.BPF_MOV, register, 0, 0, value)
}
func and(register uint8, mask int) instruction {
	return op(unix.BPF_ALU64|unix.BPF_AND, register, 0, 0, mask)
}
func read(register uint8, field int16) instruction {
	return op(unix.BPF_LDX|unix.BPF_MEM|unix.BPF_W, register, r1, field, 0)
}
func assign(destination, source uint8) instruction {
	return op(unix.BPF_ALU64|unix.BPF_MOV|unix.BPF_X, destination, source, 0, 0)
}

// readFrame reads two bytes of the frame into r0.
func readFrame(offset int) instruction {
	return op(unix.BPF_LD|unix.BPF_ABS|unix.BPF_H, 0, 0, 0, offset)
}
func call(helper int) instruction { return op(unix.BPF_JMP|unix.BPF_CALL, 0, 0, 0, helper) }
func exit() instruction           { return op(unix.BPF_JMP|unix.BPF_EXIT, 0, 0, 0, 0) }

// exitUnless ends the program with a verdict unless a register has a value.
func exitUnless(register uint8, value int, verdict netlink.TcAct) []instruction {
	return []instruction{op(unix.BPF_JMP|unix.BPF_JEQ, register, 0, 2, value), set(r0, int(verdict)), exit()}
}

// exitIfZero leaves the frame to the next filter if a register is zero.
func exitIfZero(register uint8) []instruction {
	return []instruction{op(unix.BPF_JMP|unix.BPF_JNE, register, 0, 2, 0), set(r0, int(netlink.TC_ACT_UNSPEC)), exit()}
}

func (r Redirect) program() []instruction {
	flags := 0
	if r.To.IsIngress {
		flags = unix.BPF_F_INGRESS
	}
	return slices.Concat(
		r.changeTag(),
		exitUnless(r0, 0, netlink.TC_ACT_SHOT),
		[]instruction{set(r1, r.To.Link.Attrs().Index), set(r2, flags), call(helperRedirect), exit()},
	)
}

func (r Redirect) changeTag() []instruction {
	switch r.Takes {
	case Tagged:
		return removeTag(r.VLAN)
	case FloodedFragments:
		return slices.Concat(exitUnlessFloodedFragment(), addTag(r.VLAN))
	}
	return addTag(r.VLAN)
}

func addTag(vlan int) []instruction {
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_8021Q))
	return []instruction{set(r2, int(protocol)), set(r3, vlan), call(helperVLANPush)}
}

func removeTag(vlan int) []instruction {
	const idMask = 0xfff
	return slices.Concat(
		[]instruction{read(r2, fieldVLANPresent), read(r3, fieldVLANTCI), and(r3, idMask)},
		exitUnless(r2, 1, netlink.TC_ACT_UNSPEC),
		exitUnless(r3, vlan, netlink.TC_ACT_UNSPEC),
		[]instruction{call(helperVLANPop)},
	)
}

func exitUnlessFloodedFragment() []instruction {
	const groupBit = 1 << 8
	return slices.Concat(
		[]instruction{assign(r6, r1), readFrame(0), and(r0, groupBit)},
		exitIfZero(r0),
		[]instruction{readFrame(ether.HeaderLen + fragmentOffset), and(r0, fragmentBits)},
		exitIfZero(r0),
		[]instruction{assign(r1, r6)},
	)
}

// load returns a file descriptor of a tc classifier.
func load(program []instruction) (int, error) {
	license := []byte("Apache-2.0\x00")
	attr := struct {
		programType, length   uint32
		instructions, license unsafe.Pointer // the daemon is built only for 64-bit processors
	}{unix.BPF_PROG_TYPE_SCHED_CLS, uint32(len(program)), unsafe.Pointer(&program[0]), unsafe.Pointer(&license[0])}
	for {
		fd, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_LOAD, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr))
		if errno == 0 {
			return int(fd), nil
		}
		if errno != unix.EAGAIN { // that means that a signal has interrupted the verifier
			return 0, fmt.Errorf("load the program: %w", errno)
		}
	}
}
