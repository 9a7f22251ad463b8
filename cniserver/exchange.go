// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/sriov"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// chooseDHCPPath returns how an ADD with a virtual function on vfio-pci asks the DHCP server. pf is the PCI address of
// the physical function. It warns if the network asks to borrow the function, that is, to bind it to its NIC driver for
// the exchange (ipam.borrowVF), and the node won't do so.
func (p *addPreparer) chooseDHCPPath(ctx context.Context, a *state.Add, pf string) state.DHCPPath {
	setting := a.Conf.DHCP.BorrowVF
	exchange := sriov.ChooseDHCPPath(sriov.PathInput{
		Kind:         a.AddressKind(),
		Migrating:    a.Guest.Migrating,
		Setting:      setting,
		PF:           pf,
		Operator:     sriov.FindOperator(cmp.Or(p.cfg.Proc, "/proc"), pf),
		AllowManaged: p.cfg.AllowBorrowingManagedVFs,
	})
	if setting == podnet.BorrowAlways && exchange.Way == state.WayNodePort {
		p.pods.Event(ctx, a.Attachment, corev1.EventTypeWarning, podevent.VFNotBorrowed, fmt.Sprintf("network %s: %s", a.Network, exchange))
	}
	return exchange
}
