// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// vfPassthrough implements nic for a virtual function on vfio-pci (state.VFPassthrough). The pod has no interface for
// it.
type vfPassthrough struct {
	devices      *Devices
	withNodeLink func(context.Context, *state.Add, func(*dhcp.Link) error) error
}

// plug sets up the representor and saves the record. The function's MAC address is set later, by assignMAC.
func (v vfPassthrough) plug(ctx context.Context, a *state.Add, _ *Netns) error {
	if err := v.devices.setUpRepresentor(ctx, a); err != nil {
		return err
	}
	return v.devices.attachments.Put(a.Key(), a.Attachment)
}

func (v vfPassthrough) unplug(a state.Attachment) error {
	if !v.devices.HasNewerOwner(a) {
		v.restore(a)
	}
	return nil
}

// restore gives the function its previous MAC address. It only logs a failure: not every driver allows the change, and
// the next attachment sets its own MAC address.
func (v vfPassthrough) restore(a state.Attachment) {
	if err := resetAdminMAC(a); err != nil {
		v.devices.log.Warn("can't restore a device's previous MAC address", "pci", a.Device.PCI, "mac", a.MAC, "err", err)
	}
}

// exists reports whether a process has the device open, as QEMU does while the guest runs.
func (v vfPassthrough) exists(a state.Attachment) (bool, error) {
	if v.devices.HasNewerOwner(a) {
		return false, nil
	}
	err := v.devices.handoffs.Unused(a.Device.PCI)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // there is no such device any more
	}
	return err != nil, err
}

func (v vfPassthrough) assignMAC(ctx context.Context, a *state.Add) error {
	return v.devices.handoffs.Assign(ctx, a.Device.PCI, a.HWAddr)
}

func (v vfPassthrough) withLink(ctx context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	return v.withNodeLink(ctx, a, do)
}

func (v vfPassthrough) checkDriver(ctx context.Context, a state.Attachment) error {
	return v.devices.CheckPassthrough(ctx, a.Device.PCI)
}
