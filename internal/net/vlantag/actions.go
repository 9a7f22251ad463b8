// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vlantag

import (
	"encoding/binary"
	"errors"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/tcfilter"
)

// This file encodes the filters that have tc actions. The netlink library (v1.3.1) takes the parameters of each action to be two
// bytes longer than they are. For the action vlan it then reads into the next object on the heap, and sends that to the kernel.

func (r Redirect) installActions() error {
	if r.Takes == FloodedFragments {
		return r.installForFragments()
	}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	if r.Takes == Tagged {
		options.AddRtAttr(nl.TCA_FLOWER_KEY_ETH_TYPE, nl.BEUint16Attr(unix.ETH_P_8021Q))
		options.AddRtAttr(nl.TCA_FLOWER_KEY_VLAN_ID, nl.Uint16Attr(uint16(r.VLAN)))
	}
	options.AddChild(r.actions(nl.TCA_FLOWER_ACT))
	return tcfilter.Create(r.attrs(priorityActions), "flower", options, 0)
}

// installForFragments needs two filters, because u32 can't test that bits are not all zero. The first lets whole packets pass.
func (r Redirect) installForFragments() error {
	const groupBit = 1 << 24 // u32 counts from the IP header, and compares four bytes
	whole := r.attrs(priorityWholePackets)
	whole.Handle = handleBits // no VLAN has this ID
	if err := addU32(whole, u32Options(fragmentOffset-2, fragmentBits, 0)); err != nil {
		return err
	}
	flooded := u32Options(-ether.HeaderLen, groupBit, groupBit)
	flooded.AddChild(r.actions(nl.TCA_U32_ACT))
	return addU32(r.attrs(priorityActions), flooded)
}

// actions returns a classifier's attribute with the two actions that change a frame's tag and redirect it.
func (r Redirect) actions(attrType int) *nl.RtAttr {
	list := nl.NewRtAttr(attrType, nil)
	tag := nl.TcVlan{TcGen: nl.TcGen{Action: int32(netlink.TC_ACT_PIPE)}, Action: int32(netlink.TCA_VLAN_ACT_PUSH)}
	if r.Takes == Tagged {
		tag.Action = int32(netlink.TCA_VLAN_ACT_POP)
	}
	tagOptions := addAction(list, 1, "vlan", nl.TCA_VLAN_PARMS, tag)
	if r.Takes != Tagged {
		tagOptions.AddRtAttr(nl.TCA_VLAN_PUSH_VLAN_ID, nl.Uint16Attr(uint16(r.VLAN)))
	}
	mirred := nl.TcMirred{TcGen: nl.TcGen{Action: int32(netlink.TC_ACT_STOLEN)}, Eaction: int32(netlink.TCA_EGRESS_REDIR), Ifindex: uint32(r.To.Link.Attrs().Index)}
	if r.To.IsIngress {
		mirred.Eaction = int32(netlink.TCA_INGRESS_REDIR)
	}
	addAction(list, 2, "mirred", nl.TCA_MIRRED_PARMS, mirred)
	return list
}

// addAction adds an action to a list, and returns the action's options.
func addAction[P nl.TcVlan | nl.TcMirred](list *nl.RtAttr, position int, kind string, parametersType int, parameters P) *nl.RtAttr {
	encoded, _ := binary.Append(nil, binary.NativeEndian, parameters) // can't fail: both types have a fixed size
	action := list.AddRtAttr(position, nil)
	action.AddRtAttr(nl.TCA_ACT_KIND, nl.ZeroTerminated(kind))
	options := action.AddRtAttr(nl.TCA_ACT_OPTIONS, nil)
	options.AddRtAttr(parametersType, encoded)
	return options
}

// u32Options returns the options of a filter that compares the four bytes at an offset.
func u32Options(offset int32, mask, value uint32) *nl.RtAttr {
	inNetworkOrder := func(n uint32) uint32 { return binary.NativeEndian.Uint32(nl.BEUint32Attr(n)) }
	key := nl.TcU32Key{Off: offset, Mask: inNetworkOrder(mask), Val: inNetworkOrder(value)}
	selector := nl.TcU32Sel{Flags: nl.TC_U32_TERMINAL, Nkeys: 1, Keys: []nl.TcU32Key{key}}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_U32_SEL, selector.Serialize())
	return options
}

// addU32 adds a filter unless its handle is in use, which u32 reports as a lack of space.
func addU32(attrs netlink.FilterAttrs, options *nl.RtAttr) error {
	if err := tcfilter.Create(attrs, "u32", options, unix.NLM_F_EXCL); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	return nil
}
