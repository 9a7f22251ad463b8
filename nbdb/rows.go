// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nbdb is the part of OVN's northbound database that this product writes: rows as plain values,
// the difference between existing and wanted rows, and the one transaction that applies this difference.
//
// Rows come in groups. Each row has the key of its group in its external_ids, under OwnerKey. The rows of a
// group are found by that key, so the cost of a change doesn't grow with the database. It doesn't grow with
// the size of a row either: see Members.
package nbdb

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// Keys of external_ids.
const (
	// OwnerKey is on every row of ours. Its value is the key of the row's group.
	OwnerKey = "ovn-dhcp-ipam/owner"
	// IDKey and OwnIDKey identify rows that have no unique name: ACLs, QoS rules, router policies
	// and DHCP options. A wanted row has one of these keys. OwnIDKey is for rows that
	// OVN-Kubernetes must not take for its own.
	IDKey    = "k8s.ovn.org/id"
	OwnIDKey = "ovn-dhcp-ipam/id"
	// NetworkKey is the key under which OVN-Kubernetes names the network of a row.
	NetworkKey = "k8s.ovn.org/network"
	// ownNetworkKey has the same value, where OVN-Kubernetes must not see it.
	ownNetworkKey = "ovn-dhcp-ipam/network"
)

// Rows has rows of the northbound database, in no order.
//
// A wanted row has no UUID. Its Owner is the value of OwnerKey, which is not in its ExternalIDs.
// A key in the database that its ExternalIDs or Options lack is removed if it begins with
// "ovn-dhcp-ipam/" or is another one that the controller writes there. All other keys stay.
type Rows struct {
	Switches       []Switch       `ovsdb:"Logical_Switch"`
	Ports          []Port         `ovsdb:"Logical_Switch_Port"`
	PortGroups     []PortGroup    `ovsdb:"Port_Group"`
	AddressSets    []AddressSet   `ovsdb:"Address_Set"`
	ACLs           []ACL          `ovsdb:"ACL"`
	QoS            []QoS          `ovsdb:"QoS"`
	Routers        []Router       `ovsdb:"Logical_Router"`
	RouterPorts    []RouterPort   `ovsdb:"Logical_Router_Port"`
	RouterPolicies []RouterPolicy `ovsdb:"Logical_Router_Policy"`
	DHCPOptions    []DHCPOptions  `ovsdb:"DHCP_Options"`
}

// Switch is a row of table Logical_Switch. Its ports column is not read, since it grows with the
// network. Instead, a wanted Port names its switch.
type Switch struct {
	UUID        string `ovsdb:"_uuid"`
	Name        string `ovsdb:"name"`
	Owner       string
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

// Port is a row of table Logical_Switch_Port.
type Port struct {
	UUID  string `ovsdb:"_uuid"`
	Name  string `ovsdb:"name"`
	Owner string
	// Switch is the name of the port's switch. It is empty in rows that were read.
	Switch       string            `on:"Logical_Switch.ports"`
	Type         string            `ovsdb:"type"`
	Addresses    []string          `ovsdb:"addresses"`
	PortSecurity []string          `ovsdb:"port_security"`
	Options      map[string]string `ovsdb:"options"`
	ExternalIDs  map[string]string `ovsdb:"external_ids"`
	// Tag and TagRequest are VLAN IDs; 0 is none. ovn-northd copies a request to the tag, but
	// leaves the tag when the request is removed.
	Tag        int `ovsdb:"tag,optional"`
	TagRequest int `ovsdb:"tag_request,optional"`
	// DHCPv4Options is the UUID of a row of DHCP_Options, "" for none.
	DHCPv4Options string `ovsdb:"dhcpv4_options,uuid"`
	// Enabled is nil if it is not set, which OVN takes for true.
	Enabled *bool `ovsdb:"enabled,optional"`
	Up      bool  `ovsdb:"up,readonly"`
}

// PortGroup is a row of table Port_Group. Its acls column is not read. Instead, a wanted ACL names
// its group.
type PortGroup struct {
	UUID        string `ovsdb:"_uuid"`
	Name        string `ovsdb:"name"`
	Owner       string
	ExternalIDs map[string]string `ovsdb:"external_ids"`
	// Ports has the names of rows of Logical_Switch_Port. A port that doesn't exist is left out
	// until it does. If Ports is nil, the column stays as it is.
	Ports *Members `ovsdb:"ports,names"`
}

// AddressSet is a row of table Address_Set.
type AddressSet struct {
	UUID        string `ovsdb:"_uuid"`
	Name        string `ovsdb:"name"`
	Owner       string
	ExternalIDs map[string]string `ovsdb:"external_ids"`
	// Addresses has IP addresses and prefixes. If it is nil, the column stays as it is.
	Addresses *Members `ovsdb:"addresses"`
}

// ACL is a row of table ACL.
type ACL struct {
	UUID  string `ovsdb:"_uuid"`
	Owner string
	// On is the name of the port group or the switch that has the ACL.
	On string `on:"Port_Group.acls Logical_Switch.acls" noted:"true"`
	// Name has at most 63 bytes; "" is none.
	Name string `ovsdb:"name,optional"`
	// Direction is "from-lport" or "to-lport".
	Direction string `ovsdb:"direction"`
	Priority  int    `ovsdb:"priority"`
	Match     string `ovsdb:"match"`
	// Tier counts before Priority: ACLs of a lower tier decide first. OVN 23.03 has only tier 0.
	Tier int `ovsdb:"tier,ifexists"`
	// Action is "allow", "allow-related", "drop" and so on.
	Action      string            `ovsdb:"action"`
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"` // has IDKey or OwnIDKey
}

// QoS is a row of table QoS.
type QoS struct {
	UUID  string `ovsdb:"_uuid"`
	Owner string
	// Switch is the name of the switch that has the rule.
	Switch string `on:"Logical_Switch.qos_rules" noted:"true"`
	// Direction is "from-lport" or "to-lport".
	Direction string `ovsdb:"direction"`
	Priority  int    `ovsdb:"priority"`
	Match     string `ovsdb:"match"`
	// Action has the key "dscp", and Bandwidth "rate" in kbps and "burst" in kbit. Both are written
	// as a whole.
	Action      map[string]int    `ovsdb:"action"`
	Bandwidth   map[string]int    `ovsdb:"bandwidth"`
	ExternalIDs map[string]string `ovsdb:"external_ids"` // has IDKey or OwnIDKey
}

// Router is a row of table Logical_Router. Its ports and policies are not read. Instead, they name
// their router.
type Router struct {
	UUID        string `ovsdb:"_uuid"`
	Name        string `ovsdb:"name"`
	Owner       string
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

// RouterPort is a row of table Logical_Router_Port.
type RouterPort struct {
	UUID  string `ovsdb:"_uuid"`
	Name  string `ovsdb:"name"`
	Owner string
	// Router is the name of the port's router.
	Router string `on:"Logical_Router.ports" noted:"true"`
	MAC    string `ovsdb:"mac"`
	// Networks are the port's addresses with their prefix lengths.
	Networks    []string          `ovsdb:"networks"`
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

// RouterPolicy is a row of table Logical_Router_Policy.
type RouterPolicy struct {
	UUID  string `ovsdb:"_uuid"`
	Owner string
	// Router is the name of the router that has the policy.
	Router   string `on:"Logical_Router.policies" noted:"true"`
	Priority int    `ovsdb:"priority"`
	Match    string `ovsdb:"match"`
	// Action is "allow", "drop" or "reroute".
	Action      string            `ovsdb:"action"`
	ExternalIDs map[string]string `ovsdb:"external_ids"` // has IDKey or OwnIDKey
}

// DHCPOptions is a row of table DHCP_Options: what OVN tells DHCP clients.
type DHCPOptions struct {
	UUID  string `ovsdb:"_uuid"`
	Owner string
	// CIDR is the subnet of the ports whose clients are answered.
	CIDR string `ovsdb:"cidr"`
	// Options are in the notation of OVN's logical flows (ovn-nb(5), DHCP_Options).
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"` // has IDKey or OwnIDKey
}

// DHCPOptionsUUID returns the UUID of the row with an id, the value of IDKey or OwnIDKey.
func DHCPOptionsUUID(id string) string { return rowUUID("DHCP_Options", id) }

// Empty reports whether there is no row.
func (r Rows) Empty() bool {
	return !slices.ContainsFunc(allTables, func(t *table) bool { return t.of(&r).Len() > 0 })
}

func (r *Rows) records() []record {
	var all []record
	for _, t := range allTables {
		all = append(all, t.records(t.of(r))...)
	}
	return all
}

// String returns a dump for logs and tests: one line for each row and value, sorted, without UUIDs
// and empty columns.
func (r Rows) String() string {
	var dumps []string
	for _, row := range r.records() {
		dumps = append(dumps, row.dump(true))
	}
	slices.Sort(dumps)
	return strings.Join(dumps, "")
}

// rowUUID returns the UUID for a new row of ours. It follows from the table and the name, so the
// server refuses to create the same row twice.
func rowUUID(table, name string) string {
	return uuid.NewSHA1(rowSpace, []byte(table+" "+name)).String()
}

// rowSpace is the name space of these UUIDs (RFC 9562, 6.5).
var rowSpace = uuid.NewSHA1(uuid.NameSpaceDNS, []byte(OwnerKey))

// HashedName returns the name that OVN-Kubernetes gives to the port group or address set with an id, the
// value of IDKey. Matches contain these names, which can't have all the characters of an id.
func HashedName(id string) string {
	h := fnv.New64a()
	h.Write([]byte(id))
	return fmt.Sprintf("a%d", h.Sum64())
}
