// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// FindSilent asks for one or more addresses of one family at once, and returns those that get no reply. If senderIP is the zero
// Addr, the requests claim no address. Of the policy it uses only the tries and waits. It is for hosts on the node, so the
// requests don't count against the node's limit on sent frames.
func FindSilent(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP netip.Addr, addrs []netip.Addr, policy Policy) ([]netip.Addr, error) {
	if err := c.SelectFamily(addrs[0]); err != nil {
		return nil, err
	}
	senderIP = cmp.Or(senderIP, ProbeSourceAddr(sender, addrs[0]))
	queryFor := func(addr netip.Addr) *Query {
		return &Query{Conn: c, SenderMAC: sender, SenderIP: senderIP, Target: addr}
	}
	silent := slices.Clone(addrs)
	allHaveReplied := func(frame []byte) bool {
		silent = slices.DeleteFunc(silent, func(addr netip.Addr) bool { return queryFor(addr).HandleFrame(frame) })
		return len(silent) == 0
	}
	for try := 0; try < policy.Tries && len(silent) > 0; try++ {
		for _, addr := range silent {
			if err := queryFor(addr).sendRequest(); err != nil {
				return nil, err
			}
		}
		if err := rawlink.Await(ctx, c, policy.WaitFor(addrs[0]), allHaveReplied); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, err
		}
	}
	return silent, nil
}
