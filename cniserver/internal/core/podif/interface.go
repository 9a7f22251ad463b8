// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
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

// nic is what differs between the values of state.DeviceKind. Each method is described at the method of Interfaces
// that calls it.
type nic interface {
	plug(context.Context, *state.Add, *Netns) error
	unplug(state.Attachment) error
	exists(state.Attachment) (bool, error)
	assignMAC(context.Context, *state.Add) error
	withLink(context.Context, *state.Add, func(*dhcp.Link) error) error
	checkDriver(context.Context, state.Attachment) error
}

// nicOf returns the implementation for an attachment's device.
func (i *Interfaces) nicOf(a state.Attachment) nic {
	switch a.DeviceKind() {
	case state.Veth:
		return veth{vswitch: i.vswitch}
	case state.VFNetdev:
		return vfNetdev{devices: i.devices}
	case state.VFPassthrough:
		return vfPassthrough{devices: i.devices, withNodeLink: i.WithNodeLink}
	}
	panic(fmt.Sprintf("device kind %d has no implementation", a.DeviceKind()))
}

// Plug creates the pod's interface.
func (i *Interfaces) Plug(ctx context.Context, a *state.Add, netns *Netns) error {
	return i.nicOf(a.Attachment).plug(ctx, a, netns)
}

// Unplug removes the pod's interface. It leaves a virtual function alone if a newer attachment has taken it.
func (i *Interfaces) Unplug(_ context.Context, a state.Attachment) error { return i.nicOf(a).unplug(a) }

// Exists reports whether the node shows that an attachment's interface exists in some network namespace.
func (i *Interfaces) Exists(a state.Attachment) (bool, error) { return i.nicOf(a).exists(a) }

// IsPlugged reports whether an attachment certainly still has its interface. Unlike Exists, it is false in doubt: after a reboot,
// a virtual function may be missing from the node because another plugin has it.
func (i *Interfaces) IsPlugged(a state.Attachment) bool {
	exists, _ := i.Exists(a) // a device that a guest has open comes with an error
	if !exists || !a.HasVF() {
		return exists
	}
	if HasLostNetns(a) || CheckOnNode(a) != nil {
		return false
	}
	if a.IsPassthrough() {
		return true
	}
	_, err := findPodEnd(a)
	return err == nil
}

// AssignMAC gives the device the attachment's MAC address, unless Plug has done that. Call it after OVN has installed
// the port.
func (i *Interfaces) AssignMAC(ctx context.Context, a *state.Add) error {
	return i.nicOf(a.Attachment).assignMAC(ctx, a)
}

// WithLink calls do with a link to the attachment's network. That is the pod's interface, if the pod has one.
func (i *Interfaces) WithLink(ctx context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	return i.nicOf(a.Attachment).withLink(ctx, a, do)
}

// WithNodeLink calls do with the node's own link to the attachment's network.
func (i *Interfaces) WithNodeLink(ctx context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	return i.vswitch.NodeAccessTo(a.Segment()).WithLink(ctx, HostMAC(a.ContainerID, a.IfName), do)
}

// CheckDriver returns an error if the device must be bound to a certain driver, and is not.
func (i *Interfaces) CheckDriver(ctx context.Context, a state.Attachment) error {
	return i.nicOf(a).checkDriver(ctx, a)
}

// nicWithPodInterface provides the methods of nic that are the same for all devices with an interface in the pod.
type nicWithPodInterface struct{}

func (nicWithPodInterface) assignMAC(context.Context, *state.Add) error { return nil }

func (nicWithPodInterface) checkDriver(context.Context, state.Attachment) error { return nil }

func (nicWithPodInterface) withLink(_ context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	link, err := dhcp.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return err
	}
	defer func() { go link.Close() }() // closing the socket takes longer than an ARP probe
	return do(link)
}

// setUpNodeEnd sets up the node's end of a veth pair, or a representor. The node's kernel gets what the pod sends
// whenever the interface is not in the kernel's datapath, and so always with the userspace datapath.
func setUpNodeEnd(ifname string) error {
	if err := netdev.DisableIPStack(ifname); err != nil {
		return err
	}
	return netdev.SetUp(&netlink.Handle{}, ifname)
}

// DisableNodeEndIPStack turns off the node's IP stack on the node's end of an attachment's interface, if that exists. Older
// versions didn't do so.
func DisableNodeEndIPStack(a state.Attachment) error {
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	if link == nil || link.Attrs().RawFlags&unix.IFF_NOARP != 0 {
		return err
	}
	if !a.HasVF() && link.Attrs().HardwareAddr.String() != HostMAC(a.ContainerID, a.IfName).String() {
		return nil // Another interface has the name now.
	}
	return netdev.DisableIPStack(a.HostIfName)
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
	case a.IsVM() && !a.HasVF():
		exists, err := hostVethExists(a)
		return exists && err == nil
	case a.IsVM():
		return true
	}
	link, err := netns.LinkByName(a.IfName)
	return err == nil && link.Attrs().HardwareAddr.String() == a.MAC
}
