// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// virtualMACKind gives each member a virtual IP of its own, since only a limited number can share one.
func virtualMACKind() applianceKind {
	const mac = "00:00:5e:00:01:33"
	return applianceKind{
		name:   "a member with a virtual MAC address",
		grants: fmt.Sprintf("- {network: %s, range: 10.254.0.1-10.254.127.128, subnet: 10.0.0.0/8, virtualMACs: [%q], namespaces: [default]}\n", network, mac),
		start: func(s *ovnSite, ctx context.Context, a attachment) error {
			virtual := "10.254." + strings.SplitN(a.addr, ".", 3)[2]
			_, err := s.startAppliance(ctx, a, fmt.Sprintf(`{"virtual_ips":[%q],"appliance":{"virtual_macs":[%q]}}`, virtual, mac))
			return err
		},
	}
}

// measureVirtualMAC adds a pair with a virtual MAC address to the site of the pair plain, and measures its failovers.
func (b *bench) measureVirtualMAC(ctx context.Context, s *site.Site, t *table, plain *vrrpPair, failovers int) error {
	progress("%d failovers with a virtual MAC address", failovers)
	pair := &vrrpPair{lab: s.Lab, id: 3, virtual: s.Lab.Phys.Host(32), hasVirtualMAC: true}
	for node := range 2 {
		if err := pair.addOnNode(ctx, s, node); err != nil {
			return err
		}
	}
	for range failovers {
		if err := pair.failOver(ctx); err != nil {
			return err
		}
	}
	t.add(latency("the same with a virtual MAC address", pair.downtimes, "without one", plain.downtimes))
	return nil
}
