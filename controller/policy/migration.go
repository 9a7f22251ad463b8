// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// IsolatedPort returns the ACLs that drop everything between a port and all other ports of its switch, including the
// localnet port. OVN can still answer the port's DHCP client, because its replies pass before any ACL.
func (n Network) IsolatedPort(switchName, port string) []nbdb.ACL {
	drop := func(kind, field string) nbdb.ACL {
		ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, kind})
		return acl(switchName, Ingress, priorityPhysical, fmt.Sprintf("%s == %q", field, port), actionDrop, ids)
	}
	return []nbdb.ACL{drop("isolatedPortFrom", "inport"), drop("isolatedPortTo", "outport")}
}
