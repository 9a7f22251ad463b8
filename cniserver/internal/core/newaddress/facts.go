// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// Stage says how far a workload has got with an address.
type Stage int

const (
	// BeforePort is before a MAC address that a workload has chosen sends any frame.
	BeforePort Stage = iota + 1
	// AwaitingPort is while an ADD waits for the logical port, which the controller withholds if another workload has the MAC
	// address or the DHCP client identifier.
	AwaitingPort
	// Offered is between the server's OFFER and the REQUEST.
	Offered
	// Leased is between the server's ACK and the write of the entry, during the ADD or for a later lease.
	Leased
	// Published is from when the ADD has written the address into the entry, until the ADD ends.
	Published
	// Running is after the ADD, when the entry has a problem that may be a rejection.
	Running
)

// Facts is what the node knows about an address. The zero value of an answer means that its question has not been asked.
type Facts struct {
	Stage Stage
	// Since is when the stage began, and Deadline is when an ADD stops waiting for the controller and OVN.
	Now, Since, Deadline time.Time
	// TimeLeft is what remains of the ADD's own time, and IsOutOfTime says that the ADD has ended.
	TimeLeft    time.Duration
	IsOutOfTime bool

	Workload
	// Addr is the address, and Server is the DHCP server that has leased it, if any.
	Addr   netip.Prefix
	Server netip.Addr
	// Router is the address of an overlay's router, with the prefix length of the subnet. It is the zero Prefix on localnet.
	Router netip.Prefix
	// HasOutsideHosts says that the controller doesn't know all hosts of the segment.
	HasOutsideHosts bool
	// NeedsProbe says that the address has to be probed for at this stage.
	NeedsProbe bool
	// IsOfferAsked and IsOfferByClientIDAsked say which questions for an offer the node has asked.
	IsOfferAsked, IsOfferByClientIDAsked bool
	// IsRenewalUnanswered says that the lease has come with a migration, and that no server has confirmed it on this node.
	IsRenewalUnanswered bool
	// LeavingSince is since when a running workload has waited for a holder whose pod is ending, or the zero Time.
	LeavingSince time.Time

	Node  Node
	Entry Entry

	Host    Host
	NextHop NextHop
	Report  Report
	// HasPool says whether the server offers an address to an unknown client.
	HasPool Answer
	// LeasedByMAC says whether the server has leased the address to a guest's MAC address, whatever its client identifier.
	LeasedByMAC Answer
	Flows       Flows
}

// Workload describes who wants the address.
type Workload struct {
	MAC  net.HardwareAddr
	IsVM bool
	// HasLease says that the workload gets its IPv4 address from a DHCP server.
	HasLease bool
	// MayDecline says that the workload can take another address at this stage, and MayDeclineLater that it can after its ADD.
	MayDecline, MayDeclineLater bool
	// Declined is the address that the previous attempt of the ADD has declined, or the zero Addr.
	Declined netip.Addr
	// IsChosenByClientID says that the server seems to have found the lease by a guest's client identifier.
	IsChosenByClientID bool
	// NeedsFlows says that OVN must allow the address before the workload starts.
	NeedsFlows bool
	// Gateway is the host that is expected to answer a pod, or the zero Addr.
	Gateway netip.Addr
}

// Node describes the state of the node's OVN.
type Node struct {
	// InstallTime is how long OVN took to install the workload's port.
	InstallTime time.Duration
	// IsBusy says that so many ADDs are in progress, or were at Facts.Since, that Open vSwitch may lag behind.
	IsBusy bool
	// IsProgressing says that OVN has lately installed a port or allowed an address for any ADD.
	IsProgressing bool
	// HasFault says that a part of Open vSwitch or OVN is known to have failed.
	HasFault bool
}

// Entry is what the watch of the node's pods has shown of the attachment's entry.
type Entry struct {
	HasProblems bool
	// Version counts the updates that had problems or withdrew them.
	Version int
}

// Answer is the answer to a question that can be yes, no or unknown.
type Answer struct {
	IsAsked bool
	probe.Answer
}

// Host is the result of an ARP probe for the address.
type Host struct {
	At time.Time
	// HasReply says that somebody has replied. That may be OVN or a switch, for a host that is paused or gone.
	HasReply bool
	// MAC is that of a host which has also answered a unicast, or nil. The three fields after Err describe that host.
	MAC net.HardwareAddr
	Err error
	// IsProxy says whether it also answers for an unrelated address, as a router with proxy ARP does.
	IsProxy Answer
	Kind    HostKind
	// HasCausedDecline says that the node has declined another address because of it.
	HasCausedDecline bool

	// Former is the MAC address of a host that has answered the previous probe, if nobody has answered this one. WasProxy is its IsProxy.
	Former   net.HardwareAddr
	WasProxy bool
	// NextHopAnswers says whether the next hop has answered a probe since then. It is Unknown if there is no next hop.
	NextHopAnswers Answer
}

// HostKind says whether a host is one of the cluster's workloads.
type HostKind int

const (
	// UnaskedKind is the zero value, and UnreadableKind means that the pods can't be listed.
	UnaskedKind HostKind = iota
	UnreadableKind
	// OutsideHost has a MAC address that is in no entry.
	OutsideHost
	// WorkloadWithAddress has the address in an entry of its pod.
	WorkloadWithAddress
	// WorkloadWithoutAddress uses the address through a port that is open.
	WorkloadWithoutAddress
)

// NextHop is the result of a pod's ARP requests from the address. The node goes on deciding while it sends them.
type NextHop struct {
	IsAsked bool
	// At is when the requests have ended, or the zero Time.
	At          time.Time
	HasAnswered bool
}

// Report is what the controller has written about the workload.
type Report struct {
	// At is when it was read, and Version is Entry.Version at that time.
	At      time.Time
	Version int
	Err     error
	// Rejection is nil if there is none. Otherwise Holder describes who has what the workload wants.
	Rejection *podapi.Rejection
	Holder    Holder
}

// Flows is what OVN's flows say about the address.
type Flows struct {
	// Reads counts how often they have been read, the last time At.
	Reads   int
	At      time.Time
	Allowed outcome.Result
	Err     error
}
