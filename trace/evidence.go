// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"

// These are the questions to the daemons, their answers, and the other evidence.
type (
	Evidence          = assess.Evidence
	Question          = assess.Question
	NetworkQuestion   = assess.NetworkQuestion
	Overlay           = assess.Overlay
	Node              = assess.Node
	NodeNetwork       = assess.NodeNetwork
	NodePorts         = assess.NodePorts
	Add               = assess.Add
	Exchange          = assess.Exchange
	Check             = assess.Check
	Lease             = assess.Lease
	Drop              = assess.Drop
	Frame             = assess.Frame
	Dropped           = assess.Dropped
	Forwarded         = assess.Forwarded
	Bottleneck        = assess.Bottleneck
	Device            = assess.Device
	PortUsage         = assess.PortUsage
	SmallBacklog      = assess.SmallBacklog
	Reachability      = assess.Reachability
	Cause             = assess.Cause
	Reply             = assess.Reply
	Servers           = assess.Servers
	Server            = assess.Server
	Controller        = assess.Controller
	ControllerNetwork = assess.ControllerNetwork
	Port              = assess.Port
	Policy            = assess.Policy
	ObjectProblem     = assess.ObjectProblem
	Uplink            = assess.Uplink
	GatewayNode       = assess.GatewayNode
	Zones             = assess.Zones
	OtherWorkload     = assess.OtherWorkload
	Packet            = assess.Packet
)

// These are the values of Check.Part.
const (
	PartInterface = assess.PartInterface
	PartAddress   = assess.PartAddress
	PartPort      = assess.PartPort
	PartBinding   = assess.PartBinding
)

// These are the steps of an ADD that a diagnosis depends on.
const (
	StepCheckSite    = assess.StepCheckSite
	StepAwaitGrant   = assess.StepAwaitGrant
	StepClaimStatic  = assess.StepClaimStatic
	StepAwaitOVN     = assess.StepAwaitOVN
	StepAcquireLease = assess.StepAcquireLease
	StepCheckMAC     = assess.StepCheckMAC
	StepAcquireIPv6  = assess.StepAcquireIPv6
	StepAwaitAddress = assess.StepAwaitAddress
	StepLast         = assess.StepLast
)

// These are values of Finding.Place.
const (
	PlaceDrops      = assess.PlaceDrops
	PlaceDaemon     = assess.PlaceDaemon
	PlaceVSwitch    = assess.PlaceVSwitch
	PlaceController = assess.PlaceController
	PlaceNorthbound = assess.PlaceNorthbound
	PlaceGateway    = assess.PlaceGateway
	PlaceMTU        = assess.PlaceMTU
	PlaceAudit      = assess.PlaceAudit
)

// NoPod is the Pod of a Question about a whole network.
const NoPod = assess.NoPod

// BacklogSysctl is the sysctl that SmallBacklog is about.
const BacklogSysctl = assess.BacklogSysctl
