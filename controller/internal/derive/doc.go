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
// # Parts
//
// A State (state*.go) consists of the parts below. Each part has a field for every part that it reads, and these are all
// listed above it. It doesn't reach one part through another; parts_test.go checks both rules.
//
//	failures failures*.go which work has panicked, and what takes the place of its result
//	sourceObjects input_*.go the NADs, pods, nodes and namespaces
//	existingRows rows*.go what is in the database
//	portIndexes indexes.go the ports by MAC address, IP address, pod and NAD
//	nodeAddresses nodeaddresses.go the nodes' own MAC and IP addresses, which no port may have
//	groupMemberships memberships.go the members of port groups and address sets
//	gatewayChassisFinder gateways.go the gateway chassis of layer2 networks
//	networks network*.go which NADs are served, and the networks that they define
//	staticRanges ranges*.go which addresses a port may use only with a grant
//	adoptionRecords adoption_*.go the records of adopted addresses, and the pending writes to them
//	grantStatuses grantstatus*.go the conditions and counts of NetworkGrants
//	addressArbiter arbiter*.go which port may use an address
//	policyObjects policy*.go where policies and QoS apply, and their rows
//	policyLogging logging.go which ACLs of policies are logged
//	AddressLearner learner*.go whether an address that OVN has learned from ARP is accepted
//	adoptions adoption*.go which addresses a guest adopts, and how long a stopped VM keeps them
//	migrations migration.go which pod of a migrating VM has the enabled port
//	storedLeases lease.go the leases that VMs keep from one pod to the next
//	previousAddresses previous.go which address a pod had before
//	dhcpAnswers answer.go the rows from which OVN answers the DHCP clients of guests
//	portRecords record*.go what is written about a port into its pod's annotation
//	podPorts port*.go whether an attachment gets a port, and the port's rows
//	spoofingGuards guard*.go the ACLs that limit what ports may send
//	portPolicyMatcher selection.go which policies and QoS select a port
//	nodeDaemonPorts nodeport.go the ports of node daemons on layer2 networks
//	remotePorts remote.go which ports of other zones have to be derived
//	switches switch.go the rows of a network as a whole
//
// An entry is the part of a pod's annotation that describes one attachment. A guest is the operating system in a VM, and
// a plain pod is one without a VM.
//
// # Conflicts and bad input
//
// A port's name has one owner at a time, and so have MAC addresses, DHCP client identifiers and IP addresses on a segment
// (network_segment.go). Two ports may want the same one, the names of two networks or NADs may collide, or two NADs may
// define one network differently. The one that is already in the database then wins, or else the older one. The other is
// rejected, and gets a problem. A pod on a dead node loses all of these once it is being deleted, and loses its IP
// address once its lease has expired (arbiter_expiry.go).
//
// One admission decides about the IP addresses of all sources (arbiter_admission.go).
//
// A network with pods keeps its settings until all NADs that have pods on it agree on new ones. The settings are stored
// on its switch, under ovn-dhcp-ipam/settings (network_settings.go).
//
// A pod keeps its rows if its annotation can't be read, or if its NAD is deleted or becomes invalid. If the NAD is changed
// to name another network, the port moves there as a newcomer, unless any port of the NAD has a grant (network_moves.go).
//
// These decisions survive the loss of the database. An entry with an address proves that its NAD was served. Where that is
// not enough, the entry gets a port record, which replaces the row as evidence (record_format.go). A rule that asks which
// port or NAD came first must therefore read lastKnownPort or lastKnownSettings, and needsRecord must return true
// whenever the rule applies.
//
// # Panics
//
// A panic is contained in the work on one object or group of rows. An object that can't be read is replaced by a
// stand-in that counts as invalid (failures_standins.go). A group that can't be derived keeps its rows, except that a
// policy then allows nothing (failures_derivations.go). Where many NADs or grants add up to one result, halving finds
// those that cause the panic, and they count as invalid.
//
// # Topologies
//
// The interface topologyLayout (network_layout.go) abstracts the differences between localnet and layer2. A layer2
// network has a router (network_layer2.go) with gateway chassis (gateways.go), and a port for each node's daemon
// (nodeport.go). While the network has pods, it keeps its topology, and its subnet can only grow. When the topology
// changes, the old rows are deleted before the new ones are created.
//
// # Port security
//
// Port security, and a few ACLs with priorities above those of policies (the guards of package policy), decide what a port
// may send:
//
//	Port of                   port_security   What the ACLs add
//	a pod with an address     MAC IP
//	a pod without one         MAC 0.0.0.0     no IPv4 but DHCP; ARP probes pass
//	a guest that OVN answers  MAC IP 0.0.0.0  DHCP doesn't leave for the physical network
//	a guest that may adopt    MAC IP 0.0.0.0
//	an open port              MAC 0.0.0.0/0   only DHCP, ARP probes and its own addresses pass
//
// 0.0.0.0 lets a guest probe by ARP whether another host has its address. A port is open as long as a DHCP server may send
// its reply to the address that it offers. This applies to a guest whose address is not confirmed. It also applies to a
// pod that waits for a lease from the CNI dhcp plugin: with --dhcp external, or if ovnkube-node wrote its entry. Where
// guests may choose their address, a guest's open port also passes any address that no other port has. A port that is
// limited to its own addresses is called pinned.
//
// A guest's port opens and closes without a change to any ACL or port group, which would be expensive for OVN. The guard
// ACLs match its MAC address through an address set (guard.go), and one of a pool of ready-made ACLs allows its own
// address (guard_slots.go).
//
// On a network without IPv6, port security lists no IPv6 address. This also stops neighbor discovery and router
// advertisements, which OVN lets past every ACL. With IPv6 it lists the port's own addresses, and the link-local address
// that is derived from its MAC address.
//
// Virtual IPs are in the port security of every pod that shares them, but in no port's addresses column. So OVN doesn't
// answer ARP for them, and the pod that does answer gets the traffic, in any zone. arbiter_static.go describes how they
// are granted.
//
// The MAC addresses that a pod has on one NAD, those of several NICs and of stations, may use each other's addresses
// (port_sharing.go).
//
// # Policies and QoS
//
// Package policy compiles a policy or QoS for each network that it applies to. A policy that can't be parsed allows its
// pods nothing. A policy whose NAD is deleted is kept as long as the network has ports.
//
// Each port lists the port groups and address sets that it belongs to (State.membershipsOf), and only the difference from
// its previous list is applied to them. So the cost of a change doesn't depend on the size of a set, and a port is
// isolated in the transaction that creates it. Four more things save time where a namespace has thousands of pods:
//
//   - The policies and QoS of a port are derived separately from its row (rowgroup.Selection), so a new label on a
//     namespace rewrites no ports.
//   - A changed policy affects only the ports of the pods that it selects (policyObjects.selectedPortsFilter).
//   - A port checks only the policies and address sets that require no label, or one of its pod's labels
//     (selectorCandidatesForPod).
//   - If none of them selects a plain pod, its port isn't derived for its memberships (portPolicyMatcher.isUnselected).
//
// # Zones
//
// Each zone has its own northbound database and controller. The controller creates the switch and localnet port of every
// network, and the ports of the pods on the zone's nodes. It knows the pods of all zones, so that no MAC address is used
// twice. A pod in another zone counts as the owner of its MAC address once it has an IP address. If two pods arrive at
// the same moment, the older one wins. In a conflict, each zone reads the other's decision in the port record and the problems
// of the entry (arbiter_holder.go).
//
// A zone's database holds the addresses of other zones only where its own rules need them: as the peers of a policy or QoS
// that selects one of its ports (policy_idle.go), and as pinned addresses while one of its guests chooses its address or forwards
// (guard_pinned.go). It also has the stored leases of zones that don't publish theirs (lease.go).
//
// Most pods of other zones stay packed, and only their addresses and VMs are indexed (input_podstore.go). Their ports are
// derived only while such a rule needs them (remote.go).
//
// An [Observer] is in no zone and sees no rows. It reports which addresses pods have for certain (observer.go).
//
// # Virtual machines
//
// Of a VM's pods, only the one in which the guest runs has a port with the addresses (migration.go). The port of a
// migration's target is on standby (migration_standby.go), or else disabled. Between zones, a disabled one waits until the
// source port's controller has written migration.yielded_to, the UID of the target pod, into the annotation.
//
// A NIC may have further stations, each with a MAC address and a lease of its own (input_stations.go, arbiter_stations.go).
// Each is an element of the port's columns, and is open or pinned like a guest.
//
// A network whose guests may choose their address has a learner: a router whose port on the switch makes ovn-controller
// fill MAC_Binding (learner.go). [AddressLearner.EvaluateBindings] checks the bindings of a MAC address, by the rules in
// learner_check.go.
//
// A guest may adopt an address from an open static range by using it (adoption.go). The record of that is stored outside
// OVN, and outranks every other claim to the address (arbiter_adopted.go).
//
// With ipam.answer, OVN answers guests from a row of DHCP_Options for each network and set of options (answer.go). A port
// declares through a membership that it needs the row, and refers to the row once it exists. It refers to no row when
// less time is left of the node's lease than the guest would be given, so each renewal has to reach the annotation. OVN
// would forward the DHCP messages that it doesn't answer, such as a RELEASE. An ACL drops them on the way to the site.
package derive
