// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
)

// checkRelayedOffer returns an error for an offer of the relay's own address, which OVN wouldn't let the pod use.
func checkRelayedOffer(a *state.Add, offer dhcp.Lease) error {
	router, ok := topology.RouterOf(a.Conf)
	if !ok || offer.Addr.Addr() != router.Gateway.Addr() {
		return nil
	}
	return fmt.Errorf("DHCP server %s offers %s, which is the address of the network's router: remove it from the server's pool", offer.Server, router.Gateway.Addr())
}
