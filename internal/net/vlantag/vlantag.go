// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package vlantag moves the frames of one VLAN between two interfaces by tc filters, which add or remove the tag.
//
// It uses the kernel's classifier flower and its actions vlan and mirred. On a kernel that lacks one of these, a small eBPF
// program does the same.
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
	priorityActions = 1
	priorityProgram = 2
)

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
	// AddsTag takes all frames, and tags them. Otherwise it takes those with the VLAN's tag, and removes that.
	AddsTag bool
}

// Exists reports whether the first hook has a filter for the VLAN.
func (r Redirect) Exists(h *netlink.Handle) (bool, error) {
	filters, err := h.FilterList(r.From.Link, r.From.parent())
	return slices.ContainsFunc(filters, func(f netlink.Filter) bool { return f.Attrs().Handle == uint32(r.VLAN) }), err
}

// Install adds the filter, or replaces an earlier one for the VLAN.
func (r Redirect) Install(h *netlink.Handle) error {
	qdisc := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: r.From.Link.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}
	if err := h.QdiscAdd(qdisc); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add qdisc clsact to interface %s: %w", r.From.Link.Attrs().Name, err)
	}
	actionsErr := h.FilterReplace(r.withActions())
	if actionsErr == nil {
		return nil
	}
	if err := r.installProgram(h); err != nil {
		return fmt.Errorf("add a tc filter to interface %s: with the modules cls_flower, act_vlan and act_mirred: %w; with eBPF: %w", r.From.Link.Attrs().Name, actionsErr, err)
	}
	return nil
}

func (r Redirect) attrs(priority, protocol uint16) netlink.FilterAttrs {
	return netlink.FilterAttrs{LinkIndex: r.From.Link.Attrs().Index, Parent: r.From.parent(), Handle: uint32(r.VLAN), Priority: priority, Protocol: protocol}
}

func (r Redirect) withActions() netlink.Filter {
	tag := netlink.NewVlanAction()
	mirred := netlink.NewMirredAction(r.To.Link.Attrs().Index)
	if r.To.IsIngress {
		mirred.MirredAction = netlink.TCA_INGRESS_REDIR
	}
	actions := []netlink.Action{tag, mirred}
	if r.AddsTag {
		tag.Action = netlink.TCA_VLAN_ACT_PUSH
		tag.VlanID = uint16(r.VLAN)
		return &netlink.Flower{FilterAttrs: r.attrs(priorityActions, unix.ETH_P_ALL), Actions: actions}
	}
	tag.Action = netlink.TCA_VLAN_ACT_POP
	return &netlink.Flower{FilterAttrs: r.attrs(priorityActions, unix.ETH_P_8021Q), EthType: unix.ETH_P_8021Q, VlanId: uint16(r.VLAN), Actions: actions}
}

func (r Redirect) installProgram(h *netlink.Handle) error {
	fd, err := load(r.program())
	if err != nil {
		return err
	}
	defer unix.Close(fd) // the filter keeps the program
	protocol := uint16(unix.ETH_P_8021Q)
	if r.AddsTag {
		protocol = unix.ETH_P_ALL
	}
	return h.FilterReplace(&netlink.BpfFilter{FilterAttrs: r.attrs(priorityProgram, protocol), Fd: fd, Name: "vlan", DirectAction: true})
}
