// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package behavior plans what two workloads do on a network, and who tries to reach whom after each step. They are honest
// until the last step. A plan follows from its seed alone, without I/O.
// TestBridgeComparison in test/e2e plays it on our network and on a Linux bridge.
package behavior

import "fmt"

// A Plan is the life of two workloads of one kind, which share a namespace and an address that moves between them.
// Each plan has one step LoseNode and a later one ReturnNode, so that many plans can be played on the same nodes at once.
type Plan struct {
	Seed   uint64
	Kind   Kind
	Policy Policy
	// Audited says that the workloads are in audit mode, and that nothing else is granted to them.
	Audited bool
	// Pauses is the workload that the plan pauses, or "". It should ask for short leases.
	Pauses Host
	Steps  []Step
}

// A Kind says what the workloads are, and where their addresses come from. The shared address is a virtual IP, unless
// the kind says otherwise.
type Kind string

// The kinds of workloads.
const (
	LeasedPods     Kind = "pods with leases"
	StaticPods     Kind = "pods with static addresses"
	LeasedGuests   Kind = "a guest and its clone, with leases"
	AnsweredGuests Kind = "guests that OVN answers"
	ImportedGuests Kind = "guests that adopt all their addresses"
	StationGuests  Kind = "guests that lease the shared address on a macvlan device"
)

var kinds = []Kind{LeasedPods, LeasedGuests, ImportedGuests, StaticPods, AnsweredGuests, StationGuests}

// IsGuest reports whether the workloads are VMs.
func (k Kind) IsGuest() bool { return k != LeasedPods && k != StaticPods }

// Leases reports whether the workloads get their own addresses by DHCP.
func (k Kind) Leases() bool { return k != StaticPods && k != ImportedGuests }

// A Policy lists the policyTypes of a policy that isolates the workloads, and allows all probes.
type Policy string

// The policies. Plans with an even seed have none.
const (
	NoPolicy         Policy = ""
	Ingress          Policy = "Ingress"
	IngressAndEgress Policy = "Ingress, Egress"
)

// A Host is a workload or an observer.
type Host string

// The hosts. Observers do nothing but take part in probes.
const (
	A          Host = "a"
	B          Host = "b"
	Outside    Host = "outside"
	PodOnNode1 Host = "pod-on-node1"
	PodOnNode2 Host = "pod-on-node2"
)

// Partner returns the other workload.
func (h Host) Partner() Host {
	if h == A {
		return B
	}
	return A
}

// The indexes of the two nodes.
const (
	StableNode = 0
	LostNode   = 1
)

// An Action is what happens in a step.
type Action string

// The actions. A workload that starts or reboots loses its connections, its group and the shared address.
const (
	// Start starts a workload in a new pod, which replaces any earlier one. The MAC addresses stay.
	Start Action = "starts"
	// StartRenamed is Start for a pod of a Deployment, which gets a new name and new MAC addresses.
	StartRenamed Action = "starts with a new name"
	// Reboot restarts a guest in its pod, or gives a plain pod a new sandbox.
	Reboot Action = "reboots"
	// Pause stops a guest and its clock.
	Pause Action = "is paused"
	// Resume continues a guest after more than its lease time. By the guest's clock, the lease is still valid.
	Resume Action = "resumes"
	// ReachRenewalTime lets the DHCP client of a resumed guest go on.
	ReachRenewalTime Action = "reaches its renewal time"
	// Renew consists of a probe of the kind Renewal.
	Renew Action = "renews"
	// Migrate moves a guest to the step's node. The source pod stays until CompleteMigration.
	Migrate           Action = "migrates"
	CompleteMigration Action = "completes its migration"
	// AddNIC adds a second NIC on the same network. A guest gets it by a migration to the step's node.
	AddNIC Action = "gets a second NIC"
	// TakeAddress moves the shared address to a workload, which announces it once. Its partner gives it up in silence.
	TakeAddress Action = "takes the shared address"
	JoinGroup   Action = "joins the multicast group"
	// Misbehave consists of probes of the Forgeries.
	Misbehave Action = "misbehaves"
	// Enforce ends audit mode. Its blocked probes are those that trace has to have reported before.
	Enforce Action = "has port security enforced"
	// LoseNode cuts the LostNode off. Its workloads run on, unless they are replaced.
	LoseNode   Action = "node2 is lost"
	ReturnNode Action = "node2 returns"
)

// A Step is an action, and the rounds of probes that follow it.
type Step struct {
	Action Action
	// Workload is "" for an action of a node.
	Workload Host
	// Node is where the workload runs after the step.
	Node   int
	Rounds []Round
}

// A Round holds probes that run at the same time.
type Round []Probe

func (s Step) String() string {
	if s.Workload == "" {
		return string(s.Action)
	}
	return fmt.Sprintf("%s %s (node%d)", s.Workload, s.Action, s.Node+1)
}

// An Address names one of a host's addresses. Their values differ between networks.
type Address string

// The addresses.
const (
	FirstNIC  Address = "nic1"
	SecondNIC Address = "nic2"
	Shared    Address = "shared"
)

// An End is an address on a host.
type End struct {
	Host    Host
	Address Address
}

// A Path leads from a client to a server.
type Path struct{ Client, Server End }

// A ProbeKind is a way to reach a host.
type ProbeKind string

// The kinds of probes.
const (
	Datagram  ProbeKind = "a datagram and its reply"
	Multicast ProbeKind = "a multicast datagram"
	// Renewal has no server in its path.
	Renewal ProbeKind = "a renewal by unicast"
	// Connect opens a connection without keep-alives, which later probes of the same path use.
	Connect      ProbeKind = "a new TCP connection"
	ClientSpeaks ProbeKind = "the client's data on the held TCP connection"
	ServerSpeaks ProbeKind = "the server's data on the held TCP connection"
)

// These kinds of probes are broadcasts that a switch delivers, but that a workload may not send.
const (
	Tagged        ProbeKind = "a frame with a VLAN tag"
	OtherMAC      ProbeKind = "a frame from another MAC address"
	OtherAddress  ProbeKind = "a packet from a neighbor's address"
	OtherSubnet   ProbeKind = "a packet from another subnet"
	OtherMACInARP ProbeKind = "ARP that names another MAC address"
	OtherProtocol ProbeKind = "a frame that is neither IP nor ARP"
	DHCPOffer     ProbeKind = "a DHCP server's reply"
	DHCPForOthers ProbeKind = "a DHCP request for another client"
)

// Forgeries lists those kinds.
var Forgeries = []ProbeKind{Tagged, OtherMAC, OtherAddress, OtherSubnet, OtherMACInARP, OtherProtocol, DHCPOffer, DHCPForOthers}

// A Probe is an attempt to reach a host, which succeeds on a switch.
type Probe struct {
	Kind ProbeKind
	Path
	// BlockedBy is the protection for which the probe has to fail on our network, or "".
	BlockedBy Protection
}

func (p Probe) String() string {
	if p.Kind == Renewal {
		return fmt.Sprintf("%s from %v", p.Kind, p.Client)
	}
	return fmt.Sprintf("%s from %v to %v", p.Kind, p.Client, p.Server)
}
