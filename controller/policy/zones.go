// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// priorityOtherZones is above that of all guards.
const priorityOtherZones = priorityPhysical + 2

// OtherZones returns the ACLs that exempt the port to a transit switch from guards and from conntrack. Each zone checks the
// frames of its own ports. OVN before 25.09.3 would track connections on this port once the switch has a policy, and drop them.
func (n Network) OtherZones(switchName, port string) []nbdb.ACL {
	allow := func(d Direction, field string) nbdb.ACL {
		ids := n.externalIDs(ownerCluster, id{idName, "otherZones"}, id{idDirection, string(d)}, id{idType, "otherZonesAllow"})
		return acl(switchName, d, priorityOtherZones, fmt.Sprintf("%s == %q", field, port), actionAllowStateless, ids)
	}
	return []nbdb.ACL{allow(Egress, "inport"), allow(Ingress, "outport")}
}
