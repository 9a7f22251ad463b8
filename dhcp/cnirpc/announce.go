// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// announce tells the neighbors that an attachment has a new address, since their caches may still have its earlier holder.
// A failure is only logged, because the lease works without it.
func (s *Server) announce(ctx context.Context, key string, at podInterface, lease dhcp.Lease) {
	link, err := at.openLink(s.cfg.HostPrefix)
	if err == nil {
		defer s.closeLink(key, link)
		err = rawlink.SendOnce(ctx, (*rawlink.Link)(link), ether.AnnouncementFrame(lease.HardwareAddr, lease.Addr.Addr()))
	}
	if err != nil {
		s.cfg.Log.Warn("can't announce an address to its neighbors", "key", key, "address", lease.Addr, "err", err)
	}
}
