// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"log/slog"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// isolatingNetlink keeps the host's network manager from using the interface of a borrowed virtual function. vfio.Kernel
// can't do that itself, because other users of that package open sockets of their own on the interface.
type isolatingNetlink struct {
	vfio.Kernel
	log *slog.Logger
}

// SetUp only warns if the kernel lacks the filters, since most hosts leave the interface alone.
func (n isolatingNetlink) SetUp(ctx context.Context, ifname string) error {
	isolationErr := netdev.IsolateBorrowed(ifname)
	if err := n.Kernel.SetUp(ctx, ifname); err != nil {
		return err
	}
	if isolationErr != nil {
		n.log.Warn("can't keep the host's DHCP clients away from a borrowed virtual function; load the kernel modules sch_ingress and cls_bpf", "err", isolationErr)
	}
	return nil
}
