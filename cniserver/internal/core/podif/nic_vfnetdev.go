// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// vfNetdev implements nic for a virtual function with a NIC driver (state.VFNetdev).
type vfNetdev struct {
	nicWithPodInterface
	devices *Devices
}

// plug records the settings of the function's interface, and then moves it into the pod.
func (v vfNetdev) plug(ctx context.Context, a *state.Add, netns *Netns) error {
	if err := v.devices.setUpRepresentor(ctx, a); err != nil {
		return err
	}
	link, err := netlink.LinkByName(a.Device.Netdev)
	if err == nil {
		fillParentDevices([]netlink.Link{link}, busAddress)
		was := link.Attrs()
		a.Device.Parent, a.Device.MAC, a.Device.MTU = was.ParentDev, was.HardwareAddr.String(), was.MTU
		err = v.devices.attachments.Put(a.Key(), a.Attachment)
	}
	if err == nil {
		err = moveIntoPod(link, a, netns)
	}
	if err != nil {
		return fmt.Errorf("interface %s of device %s: %w", a.Device.Netdev, a.Device.PCI, err)
	}
	return nil
}

func (v vfNetdev) unplug(a state.Attachment) error {
	if v.devices.HasNewerOwner(a) {
		return nil
	}
	return v.restore(a)
}

// restore moves the function's interface back to the node, and restores its name, MAC address and MTU there. The
// name comes last, so an interface that has its original name is fully restored.
func (v vfNetdev) restore(a state.Attachment) error {
	if a.Device.MAC == "" {
		return nil // nothing has been changed
	}
	if err := moveOutOfPod(a); err != nil {
		return fmt.Errorf("interface %s of device %s: %w", a.IfName, a.Device.PCI, err)
	}
	link, err := findDeviceLink(a.Device, nodeLinks, temporaryLinkName(a.Device.PCI))
	if err != nil || link == nil || link.Attrs().Name == a.Device.Netdev {
		return err
	}
	if err := restoreLink(a, link, v.devices.log); err != nil {
		return fmt.Errorf("interface %s of device %s: %w", a.Device.Netdev, a.Device.PCI, err)
	}
	return nil
}

// exists looks for the interface on the node, where the kernel moves it when the pod's network namespace is deleted.
func (v vfNetdev) exists(a state.Attachment) (bool, error) {
	if v.devices.HasNewerOwner(a) || a.Device.Parent == "" {
		return false, nil
	}
	link, err := findDeviceLink(a.Device, nodeLinks)
	return link == nil, err
}
