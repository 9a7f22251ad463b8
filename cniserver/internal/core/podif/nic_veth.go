// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

// veth implements nic for a veth pair (state.Veth).
type veth struct {
	nicWithPodInterface
	vswitch *vswitch.Switch
}

func (v veth) plug(ctx context.Context, a *state.Add, netns *Netns) error {
	if err := addVeth(netns, a.HostIfName, HostMAC(a.ContainerID, a.IfName), a.IfName, a.HWAddr, a.Conf.MTU); err != nil {
		return err
	}
	if a.StandsBy() || a.IsTagged() {
		// The interface has the guest's MAC address, so one frame from the pod's kernel would divert the guest's traffic.
		if err := netns.Do(func(ns.NetNS) error { return netdev.DisableIPStack(a.IfName) }); err != nil {
			return err
		}
	}
	if err := errors.Join(netns.setUpInterface(a), setUpNodeEnd(a.HostIfName)); err != nil {
		return err
	}
	userspace, err := v.vswitch.IsUserspace(ctx)
	if err != nil || !userspace {
		return err
	}
	return netns.Do(func(ns.NetNS) error { return netdev.DisableChecksumOffload(a.IfName) })
}

func (veth) unplug(a state.Attachment) error {
	return DeleteVeth(a.HostIfName, HostMAC(a.ContainerID, a.IfName))
}

// exists checks the node's end, which the kernel deletes together with the pod's end.
func (veth) exists(a state.Attachment) (bool, error) { return hostVethExists(a) }

// addVeth creates a veth pair between the node and a pod. Both ends have their names and MAC
// addresses from the start.
func addVeth(pod *Netns, host string, hostMAC net.HardwareAddr, peer string, mac net.HardwareAddr, mtu int) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = host, mtu, hostMAC
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerHardwareAddr, pair.PeerMTU = peer, mac, uint32(mtu)
	pair.PeerNamespace = netlink.NsFd(pod.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("create veth pair %s and %s in %s: %w", host, peer, pod.Path(), err)
	}
	return nil
}

// hostVethExists reports whether the node's end of an attachment's veth pair exists.
func hostVethExists(a state.Attachment) (bool, error) {
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	return link != nil && link.Attrs().HardwareAddr.String() == HostMAC(a.ContainerID, a.IfName).String(), err
}

// DeleteVeth deletes the veth pair whose end on the node has this name and MAC address. It leaves
// any other interface with that name alone.
func DeleteVeth(name string, mac net.HardwareAddr) error {
	link, err := netdev.FindLink(netlink.LinkByName, name)
	if err != nil || link == nil || link.Attrs().HardwareAddr.String() != mac.String() {
		return err
	}
	if err := netlink.LinkDel(link); err != nil {
		return fmt.Errorf("delete interface %s: %w", name, err)
	}
	return nil
}
