// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package entry

// Daemon is a writer of entries.
type Daemon string

// The node daemon creates an entry at the ADD and removes it at the DEL. The controller only changes existing entries.
const (
	Node       Daemon = "node daemon"
	Controller Daemon = "controller"
)

// Occasion is a situation in which a daemon writes a field that the other one owns.
type Occasion string

const (
	// Learning is when the controller writes the address that OVN has learned from a guest's ARP, which the node can't see.
	Learning Occasion = "learning"
	// Adopting is when the controller changes the adopted addresses, which other programs read in ip_addresses.
	Adopting Occasion = "adopting"
	// Migrating is when the controller copies from the pod that runs a guest to the target of its migration.
	Migrating Occasion = "migrating"
	// Consuming is when the node daemon removes what the controller has written for an ADD, because that has its result.
	Consuming Occasion = "consuming"
	// Requesting is when an ADD writes its request, and removes the answer that an earlier sandbox has got.
	Requesting Occasion = "requesting"
	// Restoring is when the node daemon writes the entry of a running pod, and repeats the grant that its ADD has received.
	Restoring Occasion = "restoring"
)

// Field says who writes a field of an entry.
type Field struct {
	// Path is the field's JSON key. That of a field within an object is "object.key", and takes precedence over the
	// object's own row.
	Path string
	// Owner decides on the value. The other daemon preserves it, except on the occasions in Shared.
	Owner  Daemon
	Shared []Occasion
}

// Fields lists all fields of an entry.
var Fields = []Field{
	{"mac_address", Node, []Occasion{Migrating}},
	{"ip_addresses", Node, []Occasion{Learning, Adopting, Migrating}},
	{"ip_address", Node, []Occasion{Learning, Adopting, Migrating}},
	{"gateway_ips", Node, []Occasion{Migrating}},
	{"gateway_ip", Node, []Occasion{Migrating}},
	{"routes", Node, []Occasion{Migrating}},
	{"role", Node, nil},
	{"ipam_mode", Node, nil},
	{"nic", Node, nil},

	{"dhcp", Node, []Occasion{Migrating}},
	{"dhcp.state", Node, []Occasion{Learning, Migrating}},
	{"dhcp.expires", Node, []Occasion{Learning, Migrating}},
	{"dhcp.renewal", Node, []Occasion{Learning, Migrating}},
	{"dhcp.former", Controller, []Occasion{Consuming}},
	{"dhcp.former_unused", Controller, []Occasion{Consuming}},
	{"dhcp.stored_lease", Controller, []Occasion{Consuming}},

	{"migration.arrived", Node, nil},
	{"migration.standby", Node, nil},
	{"migration.yielded_to", Controller, nil},

	{"static.addresses", Node, nil},
	{"static.virtual_ips", Node, nil},
	{"static.appliance", Node, nil},
	{"static.grant", Controller, []Occasion{Requesting, Restoring}},
	{"static.refusal", Controller, []Occasion{Requesting, Restoring}},

	{"claims", Node, nil},
	{"adoption", Controller, nil},

	{"stations", Node, []Occasion{Migrating}},
	{"admission", Controller, nil},

	{NodeProblems, Node, nil},
	{PortProblems, Controller, nil},
	{PortRecord, Controller, nil},
	{PortLeases, Controller, nil},
	{PortUplink, Controller, nil},
	{NodeSubnet, Controller, nil},
	{VMLabels, Controller, nil},
	{AuditGrant, Controller, nil},
	{AuditReport, Node, nil},
	{SurveyRequest, Node, nil},
	{SurveyRelay, Controller, nil},
	{SurveyReply, Node, nil},
	{Reachability, Node, nil},
	{DisabledObservers, Node, nil},
}
