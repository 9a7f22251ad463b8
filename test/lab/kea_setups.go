// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"
)

// LoseLeasesExcept restarts the DHCPv4 server with only one lease, which it need not have had before.
func (k *Kea) LoseLeasesExcept(ctx context.Context, mac net.HardwareAddr, addr netip.Addr) error {
	if err := k.Stop(); err != nil {
		return err
	}
	const header = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context"
	leases := fmt.Sprintf("%s\n%s,%s,,3600,%d,1,0,0,,0,\n", header, addr, mac, time.Now().Add(time.Hour).Unix())
	if err := os.WriteFile(k.leaseFile(), []byte(leases), 0o644); err != nil {
		return err
	}
	return k.Start(ctx)
}

// StartKeaWithClass is like StartKea, but matches clients by MAC address, and has the hosts from 150 on for a vendor class.
func (l *Lab) StartKeaWithClass(ctx context.Context, vendorClass string) (*Kea, error) {
	if err := l.DHCP.Stop(); err != nil {
		return nil, err
	}
	pool := func(first byte, class string) any {
		return map[string]any{"pool": fmt.Sprintf("%v - %v", l.Phys.Host(first), l.Phys.Host(first+49)), "client-class": class}
	}
	subnets := l.keaSubnets(100, 199)
	subnets[0].(map[string]any)["pools"] = []any{pool(100, "others"), pool(150, "chosen")}
	return l.startKea(ctx, 4, map[string]any{
		"match-client-id": false,
		"subnet4":         subnets,
		"client-classes": []any{
			map[string]any{"name": "chosen", "test": fmt.Sprintf("option[60].text == '%s'", vendorClass)},
			map[string]any{"name": "others", "test": "not member('chosen')"},
		},
	})
}
