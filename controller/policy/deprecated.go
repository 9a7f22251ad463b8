// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// DHCPServerGuard returns the two ACLs that let only the physical network, behind the localnet port, have DHCP servers.
//
// Deprecated: Use [Network.PodGuard], which also guards pods that have no address.
func (n Network) DHCPServerGuard(switchName, localnetPort string) []nbdb.ACL {
	return slices.DeleteFunc(n.PodGuard(switchName, localnetPort, false), func(acl nbdb.ACL) bool {
		kind := acl.ExternalIDs[idType]
		return kind != "physicalAllow" && kind != "dhcpServerGuard"
	})
}
