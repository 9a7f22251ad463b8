// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package vlantag moves the frames of one VLAN between two interfaces by tc filters, which add or remove the tag.
//
// It uses the kernel's classifiers flower and u32, and its actions vlan and mirred. On a kernel that lacks one of these, a small
// eBPF program does the same.
package vlantag

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// All filters of one priority must have the same classifier and protocol.
const (
	priorityWholePackets = 1
	priorityActions      = 2
	priorityProgram      = 3
)

// handleBits are the bits of a filter's handle that we choose. The classifier u32 puts the number of its table above them.
const handleBits = 0xfff

// fragmentBits are the flag "more fragments" and the fragment offset of an IPv4 header, at fragmentOffset.
const fragmentBits, fragmentOffset = 0x3fff, 6

// Frames says which frames a Redirect takes. It removes the tag from tagged ones, and adds it to the others.
type Frames int

const (
	// Tagged frames have the VLAN's tag.
	Tagged Frames = iota
	All
	// FloodedFragments are IPv4 fragments to a multicast or broadcast MAC address.
	FloodedFragments
)

func (f Frames) protocol() uint16 {
	switch f {
	case Tagged:
		return unix.ETH_P_8021Q
	case FloodedFragments:
		return unix.ETH_P_IP
	}
	return unix.ETH_P_ALL
}

// Hook is one direction of an interface.
type Hook struct {
	Link      netlink.Link
	IsIngress bool
}

// Ingress returns the hook of the frames that an interface receives.
func Ingress(link netlink.Link) Hook { return Hook{link, true} }

// Egress returns the hook of the frames that an interface sends.
func Egress(link netlink.Link) Hook { return Hook{link, false} }

func (h Hook) parent() uint32 {
	if h.IsIngress {
		return netlink.HANDLE_MIN_INGRESS
	}
	return netlink.HANDLE_MIN_EGRESS
}

// Redirect takes frames from one hook to another.
type Redirect struct {
	From, To Hook
	VLAN     int
	Takes    Frames
}

// Exists reports whether the first hook has a filter for the VLAN.
func (r Redirect) Exists(h *netlink.Handle) (bool, error) {
	filters, err := h.FilterList(r.From.Link, r.From.parent())
	return slices.ContainsFunc(filters, func(f netlink.Filter) bool { return f.Attrs().Handle&handleBits == uint32(r.VLAN) }), err
}

// Install adds the filter, or replaces an earlier one for the VLAN. The calling thread must be in the interfaces' network namespace.
func (r Redirect) Install() error {
	qdisc := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: r.From.Link.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}
	if err := netlink.QdiscAdd(qdisc); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add qdisc clsact to interface %s: %w", r.From.Link.Attrs().Name, err)
	}
	actionsErr := r.installActions()
	if actionsErr == nil {
		return nil
	}
	if err := r.installProgram(); err != nil {
		return fmt.Errorf("add a tc filter to interface %s: with the modules cls_flower, cls_u32, act_vlan and act_mirred: %w; with eBPF: %w", r.From.Link.Attrs().Name, actionsErr, err)
	}
	return nil
}

func (r Redirect) attrs(priority uint16) netlink.FilterAttrs {
	return netlink.FilterAttrs{LinkIndex: r.From.Link.Attrs().Index, Parent: r.From.parent(), Handle: uint32(r.VLAN), Priority: priority, Protocol: r.Takes.protocol()}
}
