// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package policy compiles MultiNetworkPolicy and NetworkQoS objects, and the guards of a DHCP network, into
// rows of OVN's northbound database. Everything here is pure, and what it returns never changes.
//
// Except for those of GuestSlots, the rows have no members: Ports of port groups and Addresses of address sets
// are nil. A Selector says which pods belong to them.
//
// Names and external_ids are those that OVN-Kubernetes gives to the same rows. It has no guards, so their ACLs and
// address sets have names that say what they are for.
//
// OVN tracks connections on a switch only where some ACL is allow-related. So the ACL that lets DHCP through a
// default deny is one. ovn-controller only logs a match that it can't turn into flows, such as "inport != ...";
// TestForms reads that log.
package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Network is the network that rows are compiled for.
type Network struct {
	Name string
	// IPv6 is set if its pods have IPv6 beside IPv4.
	IPv6 bool
	// IDPrefix is the prefix of the key "network" in the external_ids of the rows.
	IDPrefix string
	// Controller is the rows' k8s.ovn.org/owner-controller. Empty stands for OVN-Kubernetes' controller of the
	// network, which deletes the rows that it doesn't expect.
	Controller string
	// Switch is the name of the pods' switch, which has the rows of a QoS. Empty stands for that of a localnet network.
	Switch string
}

// Keys of external_ids. The keys that identify a row are listed in the order in which nbdb.IDKey
// has their values.
const (
	idController = "k8s.ovn.org/owner-controller"
	idOwnerType  = "k8s.ovn.org/owner-type"
	idName       = "k8s.ovn.org/name"
	idDirection  = "direction"
	idType       = "type"
	idGress      = "gress-index"
	idProtocol   = "port-policy-protocol"
	idBlock      = "ip-block-index"
	idFamily     = "ip-family"
	idRule       = "rule-index"
	idNamedPort  = "named-port"
	idWithin     = "ip-blocks"
	idNumber     = "port-number"
)

// Values of idOwnerType.
const (
	ownerCluster   = "Cluster" // of the network as a whole
	ownerNamespace = "NetpolNamespace"
	ownerPolicy    = "NetworkPolicy"
	ownerSelector  = "PodSelector"
	ownerQoS       = "NetworkQoS"
)

// family is a version of IP, as in idFamily.
type family string

const (
	familyIPv4 family = "v4"
	familyIPv6 family = "v6"
	// familyMAC is that of the address sets that have MAC addresses.
	familyMAC family = "mac"
)

func familyOf(a netip.Addr) family {
	if a.Is6() {
		return familyIPv6
	}
	return familyIPv4
}

// families returns the versions of IP that the network has.
func (n Network) families() []family {
	if n.IPv6 {
		return []family{familyIPv4, familyIPv6}
	}
	return []family{familyIPv4}
}

// addresses has what a match compares the addresses of packets with: constants, and references to
// address sets.
type addresses map[family][]string

// match returns a match for packets that have one of the addresses at an end, source or destination.
func (a addresses) match(end string) string {
	var terms []string
	for _, f := range []family{familyIPv4, familyIPv6} {
		if len(a[f]) > 0 {
			terms = append(terms, "ip"+strings.TrimPrefix(string(f), "v")+"."+end+" == {"+strings.Join(a[f], ", ")+"}")
		}
	}
	return either(terms)
}

type id struct{ key, value string }

// externalIDs returns the external_ids of the row with this identity.
func (n Network) externalIDs(ownerType string, identity ...id) map[string]string {
	owner := n.Name + "-network-controller"
	out := map[string]string{
		idController:           cmp.Or(n.Controller, owner),
		idOwnerType:            ownerType,
		n.IDPrefix + "network": n.Name,
	}
	whole := owner + ":" + ownerType
	for _, i := range identity {
		out[i.key] = i.value
		whole += ":" + i.value
	}
	out[nbdb.IDKey] = whole
	return out
}

func (n Network) portGroup(ownerType string, identity ...id) nbdb.PortGroup {
	ids := n.externalIDs(ownerType, identity...)
	return nbdb.PortGroup{Name: nbdb.HashedName(ids[nbdb.IDKey]), ExternalIDs: ids}
}

func (n Network) addressSet(f family, ownerType string, identity ...id) nbdb.AddressSet {
	identity = append(slices.Clone(identity), id{idFamily, string(f)})
	ids := n.externalIDs(ownerType, identity...)
	name := nbdb.HashedName(ids[nbdb.IDKey])
	if ownerType == ownerCluster {
		name = guardSetPrefix(identity) + name
	}
	return nbdb.AddressSet{Name: name, ExternalIDs: ids}
}
