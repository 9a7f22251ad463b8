// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// FindSilent sends ARP probes for several IPv4 addresses at once, and returns those that get no reply. Of the policy it uses
// only Tries and ARPWait. It is for hosts on the node, so the probes don't count against the node's limit on sent frames.
func FindSilent(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, addrs []netip.Addr, policy Policy) ([]netip.Addr, error) {
	if err := c.SelectFamily(netip.IPv4Unspecified()); err != nil {
		return nil, err
	}
	silent := slices.Clone(addrs)
	allHaveReplied := func(frame []byte) bool {
		silent = slices.DeleteFunc(silent, func(addr netip.Addr) bool {
			_, ok := ether.ParseARPReply(frame, netip.IPv4Unspecified(), addr)
			return ok
		})
		return len(silent) == 0
	}
	for try := 0; try < policy.Tries && len(silent) > 0; try++ {
		for _, addr := range silent {
			if err := c.Send(ether.ARPRequest(sender, netip.IPv4Unspecified(), addr)); err != nil {
				return nil, err
			}
		}
		if err := rawlink.Await(ctx, c, policy.ARPWait, allHaveReplied); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, err
		}
	}
	return silent, nil
}
