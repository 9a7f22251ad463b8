// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package derive computes the northbound rows that should exist, and the problems of objects. It does no I/O.
//
// In each round the controller calls [State.BeginRound], stores what has changed ([State.SetPod] and the like, and
// [State.SetRows]), and gets the affected row groups (package rowgroup) from [State.DeriveDue]. It calls [State.Derive]
// for each, writes the differences, and calls [State.RecordWrite].
//
// Objects, existing rows and intermediate results are facts (package facts). A new rule is therefore just a function that
// reads what it needs. It becomes due, and runs again, when any of that changes.
//
// # Packages
//
// A State connects the parts in the packages below. Each package imports only those listed above it. A part has an
// unexported field for every part that it reads, and doesn't reach one part through another.
//
//	derivation  the types of facts, and which work has panicked
//	nbrows      how rows encode ports and networks, what is in the database, and the members of groups and sets
//	derived     the result of a derivation
//	input       the NADs, pods, nodes and namespaces, and the indexes of ports
//	netdef      which NADs are served, and the networks that they define
//	grants      static ranges, the records of adopted addresses, and the status of NetworkGrants
//	arbiter     which port may use an address
//	policyrows  where policies and QoS apply, and their rows
//	learning    whether an address that OVN has learned from ARP is accepted
//	guests      adoption, migration, stored leases, previous addresses and OVN's DHCP answers
//	portrows    whether an attachment gets a port, and the port's rows
//	switchrows  the rows of a network as a whole, and the ACLs that limit what ports may send
//
// An entry is the part of a pod's annotation that describes one attachment. A guest is the operating system in a VM, and
// a plain pod is one without a VM.
//
// # Conflicts and bad input
//
// A port's name has one owner at a time, and so have MAC addresses, DHCP client identifiers and IP addresses on a segment
// (netdef/networks.go). Two ports may want the same one, the names of two networks or NADs may collide, or two NADs may
// define one network differently. The one that is already in the database then wins, or else the older one. The other is
// rejected, and gets a problem. A pod on a dead node loses all of these once it is being deleted, and loses its IP
// address once its lease has expired (arbiter/holder.go).
//
// One admission decides about the IP addresses of all sources (arbiter/admission.go).
//
// A network with pods keeps its settings until all NADs that have pods on it agree on new ones. The settings are stored
// on its switch, under ovn-dhcp-ipam/settings (package netsettings).
//
// A pod keeps its rows if its annotation can't be read, or if its NAD is deleted or becomes invalid. If the NAD is changed
// to name another network, the port moves there as a newcomer, unless any port of the NAD has a grant (netdef/nads.go).
//
// These decisions survive the loss of the database. An entry with an address proves that its NAD was served. Where that is
// not enough, the entry gets a port record, which replaces the row as evidence (nbrows/record.go). A rule that asks which
// port or NAD came first must therefore read LastKnownPort or LastKnownSettings, and needsRecord in portrows must return true
// whenever the rule applies. Zones must also agree whatever each has seen, so a zone without pods on a network goes by the other
// zones' pods and records, and not by its own rows (netdef/settings.go).
//
// # Panics
//
// A panic is contained in the work on one object or group of rows. An object that can't be read is replaced by a
// stand-in that counts as invalid (input/objects.go). A group that can't be derived keeps its rows, except that a
// policy then allows nothing (failures.go). Where many NADs or grants add up to one result, halving finds
// those that cause the panic, and they count as invalid.
//
// # Zones
//
// Each zone has its own northbound database and controller. The controller creates the switch and localnet port of every
// network, and the ports of the pods on the zone's nodes. It knows the pods of all zones, so that no MAC address is used
// twice. A pod in another zone counts as the owner of its MAC address once it has an IP address. If two pods arrive at
// the same moment, the older one wins. In a conflict, each zone reads the other's decision in the port record and the problems
// of the entry (arbiter/holder.go).
//
// A zone's database holds the addresses of other zones only where its own rules need them: as the peers of a policy or QoS
// that selects one of its ports (policyrows/rows.go), and as pinned addresses while one of its guests chooses its address or forwards
// (switchrows/guard.go). It also has the stored leases of zones that don't publish theirs (guests/lease.go).
//
// Most pods of other zones stay packed, and only their addresses and VMs are indexed (input/podstore.go). Their ports are
// derived only while such a rule needs them (remote.go).
//
// An [Observer] is in no zone and sees no rows. It reports which addresses pods have for certain (observer.go).
package derive
