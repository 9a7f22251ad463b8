// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const (
	macBits = 48
	// groupBit is set in the MAC addresses of broadcasts and multicasts.
	groupBit = 1 << 40
)

// OtherHostsGuard returns an ACL for a port with the address "unknown", which drops the unicast frames for other MAC
// addresses than its own. Such a port gets a copy of all that its node's pods send to the physical network. Port security
// drops the copies too, but only after policies have logged and tracked them, and a QoS has charged their sender again.
func (n Network) OtherHostsGuard(switchName, port string, own []net.HardwareAddr) nbdb.ACL {
	var numbers []uint64
	for _, mac := range own {
		numbers = append(numbers, binary.BigEndian.Uint64(append([]byte{0, 0}, mac...)))
	}
	match := fmt.Sprintf("outport == %q && eth.dst == {%s}", port, strings.Join(unicastMACsExcept(numbers, 0, 0), ", "))
	ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, "otherHostsGuard"})
	return acl(switchName, Ingress, priorityPhysical, match, actionDrop, ids)
}

// unicastMACsExcept returns masked MAC addresses that cover the unicast addresses with a prefix, except for some. With the
// operator "!=", OVN would multiply the flows of all exceptions with each other.
func unicastMACsExcept(exceptions []uint64, prefix uint64, length int) []string {
	mask := ^uint64(0) << (macBits - length)
	hasException := slices.ContainsFunc(exceptions, func(mac uint64) bool { return mac&mask == prefix })
	switch {
	case prefix&groupBit != 0, hasException && length == macBits:
		return nil
	case !hasException:
		return []string{formatMAC(prefix) + "/" + formatMAC(mask|groupBit)}
	}
	nextBit := uint64(1) << (macBits - length - 1)
	return append(unicastMACsExcept(exceptions, prefix, length+1), unicastMACsExcept(exceptions, prefix|nextBit, length+1)...)
}

func formatMAC(number uint64) string {
	return net.HardwareAddr(binary.BigEndian.AppendUint64(nil, number)[2:]).String()
}
