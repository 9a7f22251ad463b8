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

// maxACLName is the longest ACL.name that OVN accepts, in bytes.
const maxACLName = 63

// purposes maps the idType of an ACL, or the idName of a slot's, to its name. These names are only for people, and can
// change: OVN reads a name only if the ACL logs, which these never do.
var purposes = map[string]string{
	"auditAllow":      "audit mode: any source",
	"auditAllowARP":   "audit mode: any ARP",
	"auditBondARP":    "audit mode: ARP replies of a bond",
	"auditUntracked":  "audit mode: untracked without a policy",
	"physicalAllow":   "site: allow DHCP servers, DHCP clients and routers",
	"dhcpClientAllow": "pod: allow DHCP requests from 0.0.0.0",
	"noAddressGuard":  "pod: drop other packets from 0.0.0.0",
	"dhcpServerGuard": "pod: drop what only DHCP servers and routers send",
	"siblingARPGuard": "pod: drop ARP replies for its other interfaces",
	"routedARPGuard":  "router: drop ARP from its routed prefixes",

	"openPortPhysical":      "site: allow frames with an open port's MAC address",
	"openPortGuard":         "open port: drop packets from another's address",
	"openPortGuardARP":      "open port: drop ARP from another's address",
	"openPortAllow":         "open port: allow requests for an address",
	"openPortAllowARP":      "open port: allow ARP probes",
	"openPortSlot":          "open port: allow its own addresses",
	"openPortUntracked":     "open port: keep other addresses out of conntrack",
	"openPortChooses":       "open port: allow any free address (learn: all)",
	"openPortDeny":          "open port: drop the rest",
	"openPortDenyMulticast": "open port: drop other broadcast and multicast",
	"openPortIPv6":          "open port: allow IPv6 only if the network has it",
	"staticRangeGuard":      "open port: drop packets from static ranges",
	"nodeGuard":             "open port: drop packets from a node's address",
	"nodeGuardARP":          "open port: drop ARP from a node's address",
	"virtualIPAllow":        "open port: allow its virtual IPs",
	"routedAllow":           "open port: allow its routed prefixes",
	"siblingAllow":          "open port: allow the addresses of the VM's other NICs",

	"dhcpServerAllow":    "DHCP server or relay: allow its IPv4 replies",
	"dhcpv6ServerAllow":  "DHCP server or relay: allow its IPv6 replies",
	"dhcpAgentUntracked": "DHCP server or relay: keep requests out of conntrack",
	"ipv6RouterAllow":    "router: allow advertisements and redirects",

	"answeredPortGuard": "answer by OVN: keep the guest's DHCP from the site",
	"stationsAllow":     "answer by OVN: let the stations' DHCP reach the site",

	"nodeGuardToLearner":  "learner: receive ARP even from a node's address",
	"unseenPortAllowARP":  "guest on a VF: allow ARP from an address to adopt",
	"unseenPortToLearner": "guest on a VF: deliver unchecked ARP to the learner",
	"unseenPortToOthers":  "guest on a VF: keep unchecked ARP from other hosts",
	"unseenPortProbe":     "guest on a VF: deliver ARP probes",

	"takenARPAllow":     "guest of ovnkube-node: admit ARP from another's address",
	"takenARPToLearner": "guest of ovnkube-node: deliver ARP to the learner",
	"takenARPPhysical":  "guest of ovnkube-node: deliver ARP from other nodes",
	"takenARPToOthers":  "guest of ovnkube-node: drop ARP from another's address",
	"ownARP":            "guest of ovnkube-node: deliver ARP from its own address",

	"isolatedPortFrom":  "migration: drop frames from the waiting port",
	"isolatedPortTo":    "migration: drop frames to the waiting port",
	"otherHostsGuard":   "migration: drop unicast that is for other hosts",
	"announcementGuard": "migration: drop gratuitous ARP from the source",

	"dhcpRequestUntracked": "policies: keep DHCP requests out of conntrack",
	"dhcpReplyUntracked":   "policies: keep DHCP replies out of conntrack",
}

// guardACLName returns a name that says what an ACL is for. A kind that purposes lacks is its own name.
func guardACLName(externalIDs map[string]string) string {
	kind := cmp.Or(externalIDs[idType], externalIDs[idName])
	return cmp.Or(purposes[kind], kind)
}

// policyACLName returns the name that OVN-Kubernetes gives to an ACL of a policy. It appears in logs, and must not change.
func policyACLName(externalIDs map[string]string) string {
	name := "NP:" + externalIDs[idName] + ":" + externalIDs[idDirection]
	if index, ok := externalIDs[idGress]; ok {
		name += ":" + index
	}
	return name[:min(len(name), maxACLName)]
}

// guardSetPrefix returns the readable beginning of the name of a guard's address set, such as "openPorts_mac_". The
// values must consist of letters and digits, because OVN parses the name as an identifier.
func guardSetPrefix(identity []id) string {
	var prefix strings.Builder
	for _, i := range identity {
		prefix.WriteString(i.value + "_")
	}
	return prefix.String()
}
