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
)

// The two programs have a dozen instructions, which doesn't justify the megabyte that a library would add to the daemon.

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
func call(helper int) instruction { return op(unix.BPF_JMP|unix.BPF_CALL, 0, 0, 0, helper) }
func exit() instruction           { return op(unix.BPF_JMP|unix.BPF_EXIT, 0, 0, 0, 0) }

// exitUnless ends the program with a verdict unless a register has a value.
func exitUnless(register uint8, value int, verdict netlink.TcAct) []instruction {
	return []instruction{op(unix.BPF_JMP|unix.BPF_JEQ, register, 0, 2, value), set(r0, int(verdict)), exit()}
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
	const idMask = 0xfff
	if r.AddsTag {
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_8021Q))
		return []instruction{set(r2, int(protocol)), set(r3, r.VLAN), call(helperVLANPush)}
	}
	return slices.Concat(
		[]instruction{read(r2, fieldVLANPresent), read(r3, fieldVLANTCI), and(r3, idMask)},
		exitUnless(r2, 1, netlink.TC_ACT_UNSPEC),
		exitUnless(r3, r.VLAN, netlink.TC_ACT_UNSPEC),
		[]instruction{call(helperVLANPop)},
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
