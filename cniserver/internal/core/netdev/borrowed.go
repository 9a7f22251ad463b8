// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/tcfilter"
)

// IsolateBorrowed is like Isolate, but for the interface of a borrowed virtual function. It uses tc's filters, which stay
// with a device when udev renames it, and end with the device. In newer kernels an nftables chain stays with the name,
// which another NIC of the node may get next. Isolate can't use tc, because Open vSwitch manages the qdiscs of its ports.
func IsolateBorrowed(ifname string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	index := link.Attrs().Index
	qdisc := netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}
	err = netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: qdisc})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add the qdisc clsact to interface %s: %w", ifname, err)
	}
	drop := bpf.RetConstant{Val: uint32(netlink.TC_ACT_SHOT)}
	err = setTCFilter(index, netlink.HANDLE_MIN_INGRESS, drop)
	if err != nil {
		return fmt.Errorf("filter the incoming frames of interface %s: %w", ifname, err)
	}
	err = setTCFilter(index, netlink.HANDLE_MIN_EGRESS,
		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ownMark, SkipTrue: 1},
		drop,
		bpf.RetConstant{Val: uint32(netlink.TC_ACT_OK)},
	)
	if err != nil {
		return fmt.Errorf("filter the outgoing frames of interface %s: %w", ifname, err)
	}
	return unconfigure(ifname)
}

// setTCFilter adds or replaces a filter whose classic BPF program returns tc's action. The netlink library can attach only
// eBPF programs.
func setTCFilter(index int, parent uint32, program ...bpf.Instruction) error {
	assembled, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	code, err := binary.Append(nil, binary.NativeEndian, assembled)
	if err != nil {
		return err
	}
	const handle, priority = 1, 1
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(assembled))))
	options.AddRtAttr(nl.TCA_BPF_OPS, code)
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	attrs := netlink.FilterAttrs{LinkIndex: index, Handle: handle, Parent: parent, Priority: priority, Protocol: unix.ETH_P_ALL}
	return tcfilter.Create(attrs, "bpf", options, 0)
}
