// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// guess returns the routes that an interface probably had with a lease, when they went before anybody saw
// them. The plugin vrf leaves a master behind, and sbr a rule.
func (i *Interface) guess(l Lease) ([]Route, error) {
	if index := i.Link.Attrs().MasterIndex; index != 0 {
		master, err := i.Handle.LinkByIndex(index)
		if err != nil {
			return nil, fmt.Errorf("find master: %w", err)
		}
		if vrf, ok := master.(*netlink.Vrf); ok {
			return i.routes(l, int(vrf.Table)), nil
		}
	}
	rules, err := i.sourceRules(l.Addr.Addr())
	if err != nil || len(rules) == 0 {
		return i.routes(l, unix.RT_TABLE_MAIN), err
	}
	table := rules[0].Table
	routes := i.routes(l, table)
	byDefault := Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Gateway: l.Gateway, Table: table, Protocol: unix.RTPROT_BOOT, Backup: true}
	if l.Gateway.IsValid() && !slices.ContainsFunc(routes, byDefault.competes) {
		routes = append(routes, byDefault)
	}
	return routes, nil
}
