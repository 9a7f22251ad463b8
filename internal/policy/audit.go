// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// AuditedPorts returns the port group of the ports in audit mode, and the ACL that exempts them from all guards but those
// against DHCP servers and routers. Policies apply in a later stage.
func (n Network) AuditedPorts() (nbdb.PortGroup, []nbdb.ACL) {
	const name = "auditedPorts"
	group := n.portGroup(ownerCluster, id{idName, name})
	return group, []nbdb.ACL{n.guard(group.Name, name, "auditAllow", priorityAsking, Egress.of(group.Name), actionAllow)}
}

// UntrackedPorts returns the port group of those AuditedPorts that no policy isolates, and the ACLs that keep their packets
// out of conntrack. A policy for any other pod would otherwise make OVN drop the replies to requests that came in through
// another NIC. These ports need no SiblingARPGuard either.
func (n Network) UntrackedPorts() (nbdb.PortGroup, []nbdb.ACL) {
	const name = "untrackedPorts"
	group := n.portGroup(ownerCluster, id{idName, name})
	acls := []nbdb.ACL{n.guard(group.Name, name, "auditAllowARP", priorityPhysical, and(Egress.of(group.Name), "arp"), actionAllow)}
	for _, d := range Directions() {
		ids := n.externalIDs(ownerCluster, id{idName, name}, id{idDirection, string(d)}, id{idType, "auditUntracked"})
		acls = append(acls, acl(group.Name, d, priorityUntracked, d.of(group.Name), actionAllowStateless, ids))
	}
	return group, acls
}

// BondARP returns the ACL that exempts a bond in audit mode from the SiblingARPGuard. A bond answers with the MAC address of
// the pod's other port, unlike a macvlan device, which the guard has to stop.
func (n Network) BondARP(switchName, port string, siblingMACs []string) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.op == 2 && eth.src == {%s}", port, strings.Join(siblingMACs, ", "))
	return n.guard(switchName, port, "auditBondARP", priorityPhysical, match, actionAllow)
}

// WithSourcePorts returns the rows of a QoS such that they also match the IP packets from some ports. Compiled.Sources lacks
// the addresses that a port may use only in audit mode.
func (c Compiled) WithSourcePorts(ports []string) nbdb.Rows {
	if len(ports) == 0 {
		return c.Rows
	}
	var quoted []string
	for _, port := range ports {
		quoted = append(quoted, strconv.Quote(port))
	}
	byAddress := references(c.Sources).match(source)
	byPort := fmt.Sprintf("(ip && inport == {%s})", strings.Join(quoted, ", "))
	rows := nbdb.Rows{QoS: slices.Clone(c.Rows.QoS)}
	for i, row := range rows.QoS {
		rows.QoS[i].Match = either([]string{byAddress, byPort}) + strings.TrimPrefix(row.Match, byAddress)
	}
	return rows
}
