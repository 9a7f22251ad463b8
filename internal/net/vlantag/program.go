// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vlantag

import (
	"encoding/binary"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// These are offsets in struct __sk_buff of linux/bpf.h.
const (
	fieldVLANPresent = 20
	fieldVLANTCI     = 24
)

// labelExit marks the program's last instruction, which returns the verdict in R0.
const labelExit = "exit"

// installProgram adds the filter as an eBPF program.
//
// Before Linux 5.11, a program counts against RLIMIT_MEMLOCK. The limit stays as it is, because raising it needs the
// capability SYS_RESOURCE, which the node daemon doesn't have.
func (r Redirect) installProgram() error {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, License: "Apache-2.0", Instructions: r.program()})
	if err != nil {
		return err
	}
	defer program.Close() // The filter keeps the program.
	return netlink.FilterReplace(&netlink.BpfFilter{FilterAttrs: r.attrs(priorityProgram), Fd: program.FD(), Name: "vlan", DirectAction: true})
}

// program returns the instructions of the filter. A function's result is in R0, and its arguments are in R1 and the
// following registers. At the start, R1 points to the frame.
func (r Redirect) program() asm.Instructions {
	var flags int32
	if r.To.IsIngress {
		flags = unix.BPF_F_INGRESS
	}
	return slices.Concat(
		r.changeTag(),
		exitIf(asm.R0, asm.JNE, 0, netlink.TC_ACT_SHOT),
		asm.Instructions{
			asm.Mov.Imm(asm.R1, int32(r.To.Link.Attrs().Index)),
			asm.Mov.Imm(asm.R2, flags),
			asm.FnRedirect.Call(),
			asm.Return().WithSymbol(labelExit),
		},
	)
}

// exitIf compares a register with a value, and ends the program with a verdict if the comparison holds. The verdict
// TC_ACT_UNSPEC leaves the frame to the next filter. The instructions overwrite R0 and R5.
func exitIf(register asm.Register, comparison asm.JumpOp, value int32, verdict netlink.TcAct) asm.Instructions {
	return asm.Instructions{
		asm.Mov.Reg(asm.R5, register),
		asm.Mov.Imm(asm.R0, int32(verdict)),
		comparison.Imm(asm.R5, value, labelExit),
	}
}

func (r Redirect) changeTag() asm.Instructions {
	switch r.Takes {
	case Tagged:
		return removeTag(r.VLAN)
	case FloodedFragments:
		return slices.Concat(exitUnlessFloodedFragment(), addTag(r.VLAN))
	}
	return addTag(r.VLAN)
}

func addTag(vlan int) asm.Instructions {
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_8021Q))
	return asm.Instructions{
		asm.Mov.Imm(asm.R2, int32(protocol)),
		asm.Mov.Imm(asm.R3, int32(vlan)),
		asm.FnSkbVlanPush.Call(),
	}
}

func removeTag(vlan int) asm.Instructions {
	const idMask = 0xfff
	return slices.Concat(
		asm.Instructions{
			asm.LoadMem(asm.R2, asm.R1, fieldVLANPresent, asm.Word),
			asm.LoadMem(asm.R3, asm.R1, fieldVLANTCI, asm.Word),
			asm.And.Imm(asm.R3, idMask),
		},
		exitIf(asm.R2, asm.JEq, 0, netlink.TC_ACT_UNSPEC),
		exitIf(asm.R3, asm.JNE, int32(vlan), netlink.TC_ACT_UNSPEC),
		asm.Instructions{asm.FnSkbVlanPop.Call()},
	)
}

func exitUnlessFloodedFragment() asm.Instructions {
	const groupBit = 1 << 8
	return slices.Concat(
		// LoadAbs reads from the frame that R6 points to, and overwrites R0 to R5.
		asm.Instructions{
			asm.Mov.Reg(asm.R6, asm.R1),
			asm.LoadAbs(0, asm.Half),
			asm.And.Imm(asm.R0, groupBit),
		},
		exitIf(asm.R0, asm.JEq, 0, netlink.TC_ACT_UNSPEC),
		asm.Instructions{
			asm.LoadAbs(ether.HeaderLen+fragmentOffset, asm.Half),
			asm.And.Imm(asm.R0, fragmentBits),
		},
		exitIf(asm.R0, asm.JEq, 0, netlink.TC_ACT_UNSPEC),
		asm.Instructions{asm.Mov.Reg(asm.R1, asm.R6)},
	)
}
