// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/fault"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// discover asks the DHCP server for a lease in the guest's name. The guest's own client will get the same lease.
func (m *Manager) discover(ctx context.Context, a *state.Add) error {
	cfg, err := ClientConfig(a)
	if err != nil {
		return err
	}
	cfg.RequestedAddr = a.Former
	cfg.Selected = func(dhcp.Lease) error { return fault.Inject("offer selected") }
	ask := func(ctx context.Context, netns, ifname string) (err error) {
		a.Lease, err = m.keeper.Discover(ctx, a.Key(), dhcp.Client{Netns: netns, IfName: ifname, Config: cfg})
		return err
	}
	if a.IsPassthrough() {
		err = m.devices.Borrow(ctx, a.Device.PCI, a.HWAddr, func(ctx context.Context, netdev string) error { return ask(ctx, "", netdev) })
	} else {
		err = ask(ctx, a.Netns, a.IfName)
	}
	if err != nil {
		return fmt.Errorf("DHCP for virtual machine %s on %s: %w", a.VM, a.Segment(), err)
	}
	a.Discovered = &a.Lease
	return nil
}
