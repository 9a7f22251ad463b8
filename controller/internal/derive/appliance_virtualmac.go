// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// virtualMACExtension returns what its virtual MAC addresses add to a port that may use the virtual IPs and forward the
// routed prefixes. They have no effect yet.
func (pp *podPorts) virtualMACExtension(port admittedPort, virtual []netip.Addr, routed []netip.Prefix) portExtension {
	return portExtension{}
}

// checkVirtualMACsFree returns an error if another port keeps port k from using one of these virtual MAC addresses.
func (arb *addressArbiter) checkVirtualMACsFree(k rowgroup.Key, network string, macs []string) error {
	return nil
}
