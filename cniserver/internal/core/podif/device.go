// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/utils"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// Devices assigns the node's virtual functions to attachments, and restores them afterwards.
type Devices struct {
	handoffs    *vfio.Handoffs
	attachments *state.Store
	pods        *podapi.Reader
	// representors maps the PCI addresses of virtual functions to their representors: see
	// cniserver.Config.Representors.
	representors map[string]string
	log          *slog.Logger
}

// NewDevices returns a Devices. representors has the names of representors by PCI address, and may be nil.
func NewDevices(handoffs *vfio.Handoffs, attachments *state.Store, pods *podapi.Reader, representors map[string]string, log *slog.Logger) *Devices {
	return &Devices{handoffs: handoffs, attachments: attachments, pods: pods, representors: representors, log: log}
}

// Find returns what the node knows of a call's device, or nil if the call has none.
func (d *Devices) Find(ctx context.Context, deviceID string, info wire.DeviceInfo) (*vfio.Device, error) {
	if info.PCI != nil && info.PCI.Address != "" && info.PCI.Address != deviceID {
		// Remedy: Check the SR-IOV device plugin, and then recreate the pod.
		return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: the device information names %q instead", deviceID, info.PCI.Address))
	}
	if deviceID == "" {
		return nil, nil
	}
	found, err := d.handoffs.Device(ctx, deviceID)
	switch {
	case ctx.Err() != nil:
		return nil, err
	case err != nil:
		return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: %w", deviceID, err))
	}
	if found.Netdev == "" {
		// The interface can still be in a pod that the runtime has yet to delete.
		for _, a := range d.attachments.ByDevice(deviceID) {
			found.Netdev = cmp.Or(a.Device.Netdev, found.Netdev)
		}
	}
	return &found, nil
}

// Representor returns the name of the interface on the node that represents a virtual function.
func (d *Devices) Representor(pci string, info wire.DeviceInfo) (string, error) {
	name, ok := d.representors[pci]
	if !ok && info.PCI != nil {
		name = info.PCI.Representor
	}
	var err error
	if name == "" {
		name, err = d.handoffs.Representor(pci)
	} else if invalid := utils.ValidateInterfaceName(name); invalid != nil {
		err = invalid
	}
	if err == nil {
		_, err = netlink.LinkByName(name)
	}
	if err != nil {
		// Remedy: Correct the node daemon's `--representor`, or check the device plugin.
		return "", cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: its representor %q: %w", pci, name, err))
	}
	return name, nil
}

// HasNewerOwner reports whether a newer attachment has taken an attachment's device.
func (d *Devices) HasNewerOwner(a state.Attachment) bool {
	return slices.ContainsFunc(d.attachments.ByDevice(a.Device.PCI), func(other state.Attachment) bool {
		return other.Sequence > a.Sequence && other.State != state.Leaving && (other.IsPassthrough() || other.Device.MAC != "")
	})
}

// takeOver takes a device from its older attachments. It fails if another pod
// still uses the device, since a configuration can name any device of the node.
func (d *Devices) takeOver(ctx context.Context, a state.Attachment) error {
	for _, older := range d.attachments.ByDevice(a.Device.PCI) {
		if older.Sequence >= a.Sequence {
			continue
		}
		over, err := d.isDoneWithDevice(ctx, older, a)
		switch {
		case err != nil:
			return err
		case !over:
			// Remedy: Check the SR-IOV device plugin, and then recreate the pod.
			return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("deviceID: Invalid value: %q: the device is in use by pod %s/%s", a.Device.PCI, older.Namespace, older.Pod))
		}
		if err := d.restoreDeviceOfOlder(ctx, older); err != nil {
			return fmt.Errorf("detach device %s from its previous pod: %w", a.Device.PCI, err)
		}
	}
	return nil
}

// restoreDeviceOfOlder ends any call that still works on an older attachment, and then restores its device.
func (d *Devices) restoreDeviceOfOlder(ctx context.Context, older state.Attachment) error {
	unlock, err := d.attachments.Preempt(ctx, older.Key(), state.ErrSuperseded)
	if err != nil {
		return err
	}
	defer unlock()
	return d.restoreDevice(older)
}

// isDoneWithDevice reports whether an older attachment no longer needs its device, though its DEL is still to come: it belongs to
// an earlier sandbox of a's pod, or to a pod that has ended.
func (d *Devices) isDoneWithDevice(ctx context.Context, older, a state.Attachment) (bool, error) {
	switch {
	case older.State == state.Leaving:
		return true, nil
	case older.UID == a.UID:
		return older.ContainerID != a.ContainerID, nil
	}
	pod, err := d.pods.PodOf(ctx, older)
	if err != nil {
		return false, fmt.Errorf("read pod %s/%s that had device %s: %w", older.Namespace, older.Pod, a.Device.PCI, err)
	}
	return pod == nil || !podnet.Live(pod), nil
}

// setUpRepresentor takes a virtual function from its older attachments, and sets up its representor.
func (d *Devices) setUpRepresentor(ctx context.Context, a *state.Add) error {
	if err := d.takeOver(ctx, a.Attachment); err != nil {
		return err
	}
	if err := setUpNodeEnd(a.HostIfName); err != nil {
		return err
	}
	if err := recordAdminMAC(a.Device); err != nil {
		return fmt.Errorf("device %s: %w", a.Device.PCI, err)
	}
	return nil
}

// restoreDevice restores an attachment's virtual function to what it was before the ADD.
func (d *Devices) restoreDevice(a state.Attachment) error {
	if a.IsPassthrough() {
		vfPassthrough{devices: d}.restore(a)
		return nil
	}
	return vfNetdev{devices: d}.restore(a)
}

// CheckPassthrough fails unless a device is bound to vfio-pci, and its driver_override names that driver.
func (d *Devices) CheckPassthrough(ctx context.Context, pci string) error {
	found, err := d.handoffs.Device(ctx, pci)
	if err == nil && (found.Driver != vfio.DriverVFIO || found.Override != vfio.DriverVFIO) {
		err = fmt.Errorf("PCI device %q has driver %q and driver_override %q: both must be %s", pci, found.Driver, found.Override, vfio.DriverVFIO)
	}
	return err
}

// CheckUnused returns an error if a process has a device open through vfio-pci.
func (d *Devices) CheckUnused(pci string) error { return d.handoffs.Unused(pci) }
