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
