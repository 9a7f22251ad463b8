// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// StationsOfAnsweredPort returns the ACL that lets the DHCP messages of a port's further stations past AnsweredPortGuard.
// mac is the port's own MAC address. The ACL names no station, so it doesn't change when one comes or goes.
func (n Network) StationsOfAnsweredPort(switchName, localnetPort, port, mac string) nbdb.ACL {
	ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, "stationsAllow"})
	match := and(fmt.Sprintf("outport == %q && inport == %q && eth.src != %s", localnetPort, port, mac), matchDHCPClient)
	return acl(switchName, Ingress, priorityPhysical+1, match, actionAllow, ids)
}
