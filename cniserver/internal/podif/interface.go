// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"errors"
	"io/fs"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
)

// Interfaces creates the interfaces of pods, from a veth pair or a device.
type Interfaces struct {
	devices *Devices
	vswitch *vswitch.Switch
}

// NewInterfaces returns an Interfaces that takes virtual functions from devices.
func NewInterfaces(devices *Devices, vswitch *vswitch.Switch) *Interfaces {
	return &Interfaces{devices: devices, vswitch: vswitch}
}

// Plug creates the pod's interface.
func (i *Interfaces) Plug(ctx context.Context, a *state.Add, netns *Netns) error {
	if a.Device != nil {
		return i.devices.plug(ctx, a, netns)
	}
	if err := addVeth(netns, a.HostIfName, HostMAC(a.ContainerID, a.IfName), a.IfName, a.HWAddr, a.Conf.MTU); err != nil {
		return err
	}
	if err := errors.Join(netns.setUpInterface(a), setUpNodeEnd(a.HostIfName)); err != nil {
		return err
	}
	userspace, err := i.vswitch.IsUserspace(ctx)
	if err != nil || !userspace {
		return err
	}
	return computeChecksums(netns, a.IfName)
}

// setUpNodeEnd sets up the node's end of a veth pair, or a representor. The node's kernel gets what the pod sends
// whenever the interface is not in the kernel's datapath, and so always with the userspace datapath.
func setUpNodeEnd(ifname string) error {
	if err := netdev.Mute(ifname); err != nil {
		return err
	}
	return netdev.SetUp(&netlink.Handle{}, ifname)
}

// MuteNodeEnd mutes the node's end of an attachment's interface, if that exists. Older versions didn't mute it.
func MuteNodeEnd(a state.Attachment) error {
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	if link == nil || link.Attrs().RawFlags&unix.IFF_NOARP != 0 {
		return err
	}
	if a.Device == nil && link.Attrs().HardwareAddr.String() != HostMAC(a.ContainerID, a.IfName).String() {
		return nil // Another interface has the name now.
	}
	return netdev.Mute(a.HostIfName)
}

// Unplug removes the pod's interface.
func (i *Interfaces) Unplug(_ context.Context, a state.Attachment) error {
	if a.Device != nil {
		return i.devices.unplug(a)
	}
	return DeleteVeth(a.HostIfName, HostMAC(a.ContainerID, a.IfName))
}

// Exists reports whether the node shows that an attachment's interface exists in some network
// namespace. When it is gone, so is the node's end of the veth pair, or a device's interface is
// back on the node. A device that was passed to a guest is open while the guest runs.
func (i *Interfaces) Exists(a state.Attachment) (bool, error) {
	switch {
	case a.Device == nil:
		return hostVethExists(a)
	case i.devices.taken(a):
		return false, nil
	case a.Device.Passed:
		err := i.devices.handoffs.Unused(a.Device.PCI)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil // there is no such device any more
		}
		return err != nil, err
	case a.Device.Parent == "":
		return false, nil
	}
	link, err := findDeviceLink(a.Device, nodeLinks)
	return link == nil, err
}

// IsPlugged reports whether an attachment's interface is still there. In a virtual machine's
// pod KubeVirt may change the interface, so only the node's end of the veth pair counts.
func IsPlugged(a state.Attachment) bool {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	switch {
	case a.VM != "" && a.Device == nil:
		exists, err := hostVethExists(a)
		return exists && err == nil
	case a.VM != "":
		return true
	}
	link, err := netns.LinkByName(a.IfName)
	return err == nil && link.Attrs().HardwareAddr.String() == a.MAC
}
