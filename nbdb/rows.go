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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// Keys of external_ids.
const (
	// OwnerKey is on every row of ours. Its value is the key of the row's group.
	OwnerKey = "ovn-dhcp-ipam/owner"
	// IDKey and OwnIDKey identify rows that have no unique name: ACLs, QoS rules, router policies,
	// static routes, DHCP options and meter bands. A wanted row has one of these keys. OwnIDKey is for rows that
	// OVN-Kubernetes must not take for its own.
	IDKey    = "k8s.ovn.org/id"
	OwnIDKey = "ovn-dhcp-ipam/id"
	// NetworkKey is the key under which OVN-Kubernetes names the network of a row.
	NetworkKey = "k8s.ovn.org/network"
	// ownNetworkKey has the same value, where OVN-Kubernetes must not see it.
	ownNetworkKey = "ovn-dhcp-ipam/network"
	// OwnTopologyKey, with the value OwnTopology, is on the rows of our layer2 networks that are read although those of
	// others are not: static routes, and ports that Config.Topology would leave out.
	OwnTopologyKey = "ovn-dhcp-ipam/topology"
	OwnTopology    = "layer2"
)

// Rows has rows of the northbound database, in no order.
//
// A wanted row has no UUID. Its Owner is the value of OwnerKey, which is not in its ExternalIDs.
// A key in the database that its ExternalIDs, Options or OtherConfig lack is removed if it begins with
// "ovn-dhcp-ipam/" or is another one that the controller writes there. All other keys stay.
type Rows struct {
	Switches       []Switch
	Ports          []Port
	PortGroups     []PortGroup
	AddressSets    []AddressSet
	ACLs           []ACL
	QoS            []QoS
	Routers        []Router
	RouterPorts    []RouterPort
	RouterPolicies []RouterPolicy
	DHCPOptions    []DHCPOptions
	Meters         []Meter
	MeterBands     []MeterBand
	StaticRoutes   []StaticRoute
	GatewayChassis []GatewayChassis
	DHCPRelays     []DHCPRelay
	Copps          []Copp
}

// Switch is a row of table Logical_Switch. Its ports column is not read, since it grows with the
// network. Instead, a wanted Port names its switch.
type Switch struct {
	UUID        string
	Name        string
	Owner       string
	ExternalIDs map[string]string
	OtherConfig map[string]string
}

// Port is a row of table Logical_Switch_Port.
type Port struct {
	UUID  string
	Name  string
	Owner string
	// Switch is the name of the port's switch. It is empty in rows that were read.
	Switch       string
	Type         string
	Addresses    []string
	PortSecurity []string
	Options      map[string]string
	ExternalIDs  map[string]string
	// Tag and TagRequest are VLAN IDs; 0 is none. ovn-northd copies a request to the tag, but
	// leaves the tag when the request is removed.
	Tag        int
	TagRequest int
	// DHCPv4Options is the UUID of a row of DHCP_Options, "" for none.
	DHCPv4Options string
	// Enabled is nil if it is not set, which OVN takes for true.
	Enabled *bool
	// Up is written only by OVN.
	Up bool
	// Peer is the name of the port on the other switch, for the type "switch": see Session.HasSwitchPeers.
	Peer string
}

// PortGroup is a row of table Port_Group. Its acls column is not read. Instead, a wanted ACL names
// its group.
type PortGroup struct {
	UUID        string
	Name        string
	Owner       string
	ExternalIDs map[string]string
	// Ports has the names of rows of Logical_Switch_Port. A port that doesn't exist is left out
	// until it does. If Ports is nil, the column stays as it is.
	Ports *Members
}

// AddressSet is a row of table Address_Set.
type AddressSet struct {
	UUID        string
	Name        string
	Owner       string
	ExternalIDs map[string]string
	// Addresses has IP addresses and prefixes. If it is nil, the column stays as it is.
	Addresses *Members
}

// ACL is a row of table ACL.
type ACL struct {
	UUID  string
	Owner string
	// On is the name of the port group or the switch that has the ACL.
	On string
	// Name has at most 63 bytes; "" is none.
	Name string
	// Direction is "from-lport" or "to-lport".
	Direction string
	Priority  int
	Match     string
	// Tier counts before Priority: ACLs of a lower tier decide first. OVN 23.03 has only tier 0.
	Tier int
	// Action is "allow", "allow-related", "drop" and so on.
	Action      string
	Options     map[string]string
	ExternalIDs map[string]string // has IDKey or OwnIDKey
	// Log has ovn-controller log the packets that the ACL decides on, with a Severity such as "alert". Meter is the name
	// of the Meter that limits the lines; if there is no such row, nothing does. Without Log, neither is read.
	Log             bool
	Severity, Meter string
	// Label, unless it is 0, is stored in the conntrack entries of the connections that the ACL allows.
	Label int
}

// QoS is a row of table QoS.
type QoS struct {
	UUID  string
	Owner string
	// Switch is the name of the switch that has the rule.
	Switch string
	// Direction is "from-lport" or "to-lport".
	Direction string
	Priority  int
	Match     string
	// Action has the key "dscp", and Bandwidth "rate" in kbps and "burst" in kbit. Both are written
	// as a whole.
	Action      map[string]int
	Bandwidth   map[string]int
	ExternalIDs map[string]string // has IDKey or OwnIDKey
}

// Router is a row of table Logical_Router. Its ports, policies and routes are not read. Instead, they name
// their router.
type Router struct {
	UUID        string
	Name        string
	Owner       string
	Options     map[string]string
	ExternalIDs map[string]string
	// Copp is the UUID of a row of Copp, "" for none.
	Copp string
}

// RouterPort is a row of table Logical_Router_Port.
type RouterPort struct {
	UUID  string
	Name  string
	Owner string
	// Router is the name of the port's router.
	Router string
	MAC    string
	// Networks are the port's addresses with their prefix lengths.
	Networks    []string
	Options     map[string]string
	ExternalIDs map[string]string
	// DHCPRelay is the UUID of a row of DHCP_Relay, "" for none.
	DHCPRelay string
}

// RouterPolicy is a row of table Logical_Router_Policy.
type RouterPolicy struct {
	UUID  string
	Owner string
	// Router is the name of the router that has the policy.
	Router   string
	Priority int
	Match    string
	// Action is "allow", "drop" or "reroute".
	Action      string
	ExternalIDs map[string]string // has IDKey or OwnIDKey
}

// DHCPOptions is a row of table DHCP_Options: what OVN tells DHCP clients.
type DHCPOptions struct {
	UUID  string
	Owner string
	// CIDR is the subnet of the ports whose clients are answered.
	CIDR string
	// Options are in the notation of OVN's logical flows (ovn-nb(5), DHCP_Options).
	Options     map[string]string
	ExternalIDs map[string]string // has IDKey or OwnIDKey
}

// Meter is a row of table Meter. It needs at least one band. Its bands column is not read. Instead, a wanted
// MeterBand names its meter.
type Meter struct {
	UUID  string
	Name  string
	Owner string
	// Unit is that of the bands' rates: "pktps" or "kbps".
	Unit string
	// Fair gives each ACL that names the meter the whole rate. Otherwise they share it.
	Fair        bool
	ExternalIDs map[string]string
}

// MeterBand is a row of table Meter_Band.
type MeterBand struct {
	UUID  string
	Owner string
	// Meter is the name of the meter that has the band.
	Meter string
	// Action is "drop". It applies to what exceeds Rate.
	Action          string
	Rate, BurstSize int
	ExternalIDs     map[string]string // has IDKey or OwnIDKey
}

// DHCPOptionsUUID returns the UUID of the row with an id, the value of IDKey or OwnIDKey.
func DHCPOptionsUUID(id string) string { return rowUUID(nb.DHCPOptionsTable, id) }

// Empty reports whether there is no row.
func (r Rows) Empty() bool { return r.count() == 0 }

// count returns the number of rows in all tables.
func (r *Rows) count() int {
	// A loop over allTables would move r to the heap, and the controller asks this several times for each port.
	return len(r.Switches) + len(r.Ports) + len(r.PortGroups) + len(r.AddressSets) + len(r.ACLs) + len(r.QoS) +
		len(r.Routers) + len(r.RouterPorts) + len(r.RouterPolicies) + len(r.DHCPOptions) + len(r.Meters) + len(r.MeterBands) +
		len(r.StaticRoutes) + len(r.GatewayChassis) + len(r.DHCPRelays) + len(r.Copps)
}

func (r *Rows) records() []record {
	var all []record
	for _, t := range allTables {
		all = append(all, t.records(r)...)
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

// By the following rows a router reaches the site and its DHCP server.

// StaticRoute is a row of table Logical_Router_Static_Route.
type StaticRoute struct {
	UUID  string
	Owner string
	// Router is the name of the router that has the route.
	Router          string
	Prefix, NextHop string
	ExternalIDs     map[string]string // has OwnIDKey and OwnTopologyKey
}

// GatewayChassis is a row of table Gateway_Chassis: a chassis that can have a router's port.
type GatewayChassis struct {
	UUID  string
	Name  string
	Owner string
	// RouterPort is the name of that port.
	RouterPort string
	// Chassis is the name of the chassis, not its host name.
	Chassis string
	// Priority is from 0 to 32,767. Of the chassis that work, the one with the highest has the port.
	Priority    int
	ExternalIDs map[string]string
}

// DHCPRelay is a row of table DHCP_Relay: see Session.HasDHCPRelay.
type DHCPRelay struct {
	UUID  string
	Name  string
	Owner string
	// Server is an IPv4 address.
	Server      string
	ExternalIDs map[string]string
}

// DHCPRelayUUID returns the UUID of the row with a name.
func DHCPRelayUUID(name string) string { return rowUUID(nb.DHCPRelayTable, name) }

// HasDHCPRelay reports whether the server has the table DHCP_Relay, which came with OVN 24.09. If not, it refuses
// a DHCPRelay, and a RouterPort that refers to one.
func (s *Session) HasDHCPRelay() bool { return s.session.Serves(nb.DHCPRelayTable) }

// HasSwitchPeers reports whether the server can join two switches, which came with OVN 25.03. If not, it refuses a Port with a Peer.
func (s *Session) HasSwitchPeers() bool { return s.session.ServesColumn(portTable, "peer") }

func (r *StaticRoute) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Router}
}

func (r *StaticRoute) toModel(ids map[string]string) rowModel {
	return &nb.LogicalRouterStaticRoute{IPPrefix: r.Prefix, Nexthop: r.NextHop, ExternalIDs: ids}
}

func staticRouteFromModel(m *nb.LogicalRouterStaticRoute) StaticRoute {
	return StaticRoute{Prefix: m.IPPrefix, NextHop: m.Nexthop}
}

func (r *GatewayChassis) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.RouterPort}
}

func (r *GatewayChassis) toModel(ids map[string]string) rowModel {
	return &nb.GatewayChassis{Name: r.Name, ChassisName: r.Chassis, Priority: r.Priority, ExternalIDs: ids}
}

func gatewayChassisFromModel(m *nb.GatewayChassis) GatewayChassis {
	return GatewayChassis{Name: m.Name, Chassis: m.ChassisName, Priority: m.Priority}
}

func (r *DHCPRelay) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *DHCPRelay) toModel(ids map[string]string) rowModel {
	return &nb.DHCPRelay{Name: r.Name, Servers: optional(r.Server), ExternalIDs: ids}
}

func dhcpRelayFromModel(m *nb.DHCPRelay) DHCPRelay {
	return DHCPRelay{Name: m.Name, Server: valueOf(m.Servers)}
}

// Copp is a row of table Copp, for control plane protection. It limits the packets that a router sends to ovn-controller.
type Copp struct {
	UUID  string
	Name  string
	Owner string
	// Meters maps kinds of packets, such as "arp-resolve" (ovn-nb(5), Copp), to the names of meters.
	Meters      map[string]string
	ExternalIDs map[string]string
}

// CoppUUID returns the UUID of the row with a name.
func CoppUUID(name string) string { return rowUUID(nb.CoppTable, name) }

func (r *Copp) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *Copp) toModel(ids map[string]string) rowModel {
	return &nb.Copp{Name: r.Name, Meters: r.Meters, ExternalIDs: ids}
}

func coppFromModel(m *nb.Copp) Copp {
	return Copp{Name: m.Name, Meters: m.Meters}
}
