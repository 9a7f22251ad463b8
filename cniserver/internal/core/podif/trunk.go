// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/vlantag"
)

// A tagged VLAN of a guest's NIC has a veth pair of its own, so Open vSwitch never sees the tag:
//
//	guest ── bridge ── the NIC's interface ──────────────────────── Open vSwitch
//	                     └─ tc ── macvlan ── the VLAN's interface ── Open vSwitch
//
// The kernel skips an interface's nftables hooks for the frames that tc redirects there, or takes from there. The macvlan device
// keeps tc away from the VLAN's interface, so that its rules apply as on any attachment. Only IPv4 fragments to a multicast or
// broadcast address bypass it, because it would reassemble them to a packet that is too large for the bridge.

// errNoParent says that a pod lacks the NIC of a tagged attachment.
var errNoParent = errors.New("the pod has no interface for the NIC that carries the VLAN")

func macvlanName(a state.Attachment) string { return strings.Replace(a.IfName, "-t", "-m", 1) }

// nicEnd returns the pod's interface that KubeVirt connects to the guest. That is PodEnd, unless the attachment is tagged.
func (p *Netns) nicEnd(a state.Attachment) (netlink.Link, error) {
	if !a.IsTagged() {
		return p.PodEnd(a)
	}
	a.IfName = trunk.ParentOf(a.IfName)
	for _, name := range slices.Backward(PodEndNames(a)) { // in this order, a rename can't hide it
		link, err := netdev.FindLink(p.LinkByName, name)
		if err != nil || link != nil && link.Type() == "veth" && link.Attrs().NetNsID >= 0 {
			return link, err
		}
	}
	return nil, errNoParent
}

// HasLostParent reports whether the NIC of a tagged attachment is gone from its pod.
func HasLostParent(a state.Attachment) bool {
	_, err := findLink(a, (*Netns).nicEnd)
	return errors.Is(err, errNoParent)
}

// CheckParentCarrier returns an error if either end of the veth pair of a tagged attachment's NIC is down. The pod's bridge then
// forwards no frame of any VLAN.
func CheckParentCarrier(a state.Attachment) error {
	if !a.IsTagged() {
		return nil
	}
	nic, err := findLink(a, (*Netns).nicEnd)
	if err != nil || nic.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 {
		return err
	}
	return fmt.Errorf("interface %s, which carries VLAN %d, is down in the pod or on the node", trunk.ParentOf(a.IfName), a.GuestTag())
}

// JoinTrunk connects a tagged attachment to its NIC, unless it is connected already.
func JoinTrunk(a state.Attachment) error {
	if !a.IsTagged() || CheckTrunk(a) == nil {
		return nil
	}
	p, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := p.addMacvlan(a); err != nil {
		return fmt.Errorf("add macvlan device %s: %w", macvlanName(a), err)
	}
	redirects, err := p.redirectsOf(a)
	if err != nil {
		return err
	}
	return p.Do(func(ns.NetNS) (err error) {
		for _, r := range redirects {
			err = cmp.Or(err, r.Install())
		}
		return err
	})
}

// StopBridgeLearning makes the pod's bridge, once KubeVirt has added it, forward all frames between its two ports. Its tables are
// for all VLANs together. So it would drop the guest's frames to a MAC address, such as one of VRRP, that the guest uses on another
// VLAN, and a multicast querier on one VLAN would make it drop the groups of a VLAN that has none.
func StopBridgeLearning(a state.Attachment) error {
	p, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer p.Close()
	nic, err := p.nicEnd(a)
	if err != nil || nic.Attrs().MasterIndex == 0 {
		return err
	}
	master, err := p.LinkByIndex(nic.Attrs().MasterIndex)
	bridge, ok := master.(*netlink.Bridge)
	if !ok || !isLearning(bridge) {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = bridge.Name
	return p.LinkModify(&netlink.Bridge{LinkAttrs: attrs, AgeingTime: new(uint32), MulticastSnooping: new(false)})
}

func isLearning(b *netlink.Bridge) bool {
	return b.AgeingTime == nil || *b.AgeingTime != 0 || b.MulticastSnooping != nil && *b.MulticastSnooping
}

// CheckTrunk returns an error if a tagged attachment isn't connected to its NIC.
func CheckTrunk(a state.Attachment) error {
	if !a.IsTagged() {
		return nil
	}
	p, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer p.Close()
	redirects, err := p.redirectsOf(a)
	for _, r := range redirects {
		if exists, err := r.Exists(p.Handle); !exists {
			return cmp.Or(err, cnierr.Expect(fmt.Sprintf("tc filter for VLAN %d on interface %s", a.GuestTag(), r.From.Link.Attrs().Name), "one"))
		}
	}
	return err
}

func (p *Netns) redirectsOf(a state.Attachment) ([]vlantag.Redirect, error) {
	macvlan, err := netdev.FindLink(p.LinkByName, macvlanName(a))
	if err := cmp.Or(err, cnierr.Expect("interface "+macvlanName(a), "up", linkState(macvlan))); err != nil {
		return nil, err
	}
	nic, err := p.nicEnd(a)
	if err != nil {
		return nil, err
	}
	own, err := p.PodEnd(a)
	if err != nil {
		return nil, err
	}
	return []vlantag.Redirect{
		{From: vlantag.Egress(nic), To: vlantag.Egress(macvlan), VLAN: a.GuestTag(), Takes: vlantag.Tagged},
		{From: vlantag.Ingress(macvlan), To: vlantag.Ingress(nic), VLAN: a.GuestTag(), Takes: vlantag.All},
		{From: vlantag.Ingress(own), To: vlantag.Ingress(nic), VLAN: a.GuestTag(), Takes: vlantag.FloodedFragments},
	}, nil
}

// addMacvlan adds the device that takes all frames of a tagged attachment's interface. It goes when that does.
func (p *Netns) addMacvlan(a state.Attachment) error {
	lower, err := p.PodEnd(a)
	if err != nil {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = macvlanName(a)
	attrs.ParentIndex = lower.Attrs().Index
	macvlan := &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_PASSTHRU}
	if err := p.LinkAdd(macvlan); err != nil && !errors.Is(err, syscall.EEXIST) {
		return err
	}
	if err := p.Do(func(ns.NetNS) error { return netdev.DisableIPStack(attrs.Name) }); err != nil {
		return err
	}
	return errors.Join(p.LinkSetAllmulticastOn(macvlan), p.LinkSetUp(macvlan))
}
