// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"

// Reasons of the problems that Source.Report gets.
const (
	// ReasonInvalidConfig: the configuration in a NAD is invalid.
	ReasonInvalidConfig = problem.ReasonInvalidConfig // "InvalidNetworkConfig"
	// ReasonUnknownGateway: a gateway node of a layer2 network doesn't exist. The NAD is served.
	ReasonUnknownGateway = problem.ReasonUnknownGateway // "UnknownGatewayNode"
	// ReasonUnmappedGateway: a gateway node of a layer2 network has no bridge mapping for the uplink. The NAD is served.
	ReasonUnmappedGateway = problem.ReasonUnmappedGateway // "UnmappedGatewayNode"
	// ReasonUnknownKey: the configuration in a NAD has keys without effect. The NAD is served.
	ReasonUnknownKey = problem.ReasonUnknownKey // "UnknownNetworkConfigKey"
	// ReasonConflictingConfig: a NAD's settings conflict with another NAD's, or with the network in use.
	ReasonConflictingConfig = problem.ReasonConflictingConfig // "ConflictingNetworkConfig"
	// ReasonNameCollision: rows would have the names of other rows. Different names of networks and
	// NADs can have the same prefix.
	ReasonNameCollision = problem.ReasonNameCollision // "NameCollision"
	// ReasonInvalidAnnotation: a pod's annotation, or an entry of it, can't be used.
	// Existing rows stay as they are.
	ReasonInvalidAnnotation = problem.ReasonInvalidAnnotation // "InvalidAnnotation"
	// ReasonNetworkUnusable: a NAD that a pod or policy refers to is missing or not served.
	// Existing rows stay as they are.
	ReasonNetworkUnusable = problem.ReasonNetworkUnusable // "NetworkUnusable"
	// ReasonMACInUse: another port of the network has the pod's MAC address.
	ReasonMACInUse = problem.ReasonMACInUse // "MACAddressInUse"
	// ReasonClientIDInUse: another port of the network has the DHCP client identifier that the
	// pod's attachment would send.
	ReasonClientIDInUse = problem.ReasonClientIDInUse // "DHCPClientIDInUse"
	// ReasonAddressInUse: another port of the network has the pod's IP address.
	ReasonAddressInUse = problem.ReasonAddressInUse // "AddressInUse"
	// ReasonAddressContested: another pod wants the IP address that the pod has.
	ReasonAddressContested = problem.ReasonAddressContested // "AddressContested"
	// ReasonAddressRefused: a virtual machine's guest uses an address that
	// is not accepted as its own.
	ReasonAddressRefused = problem.ReasonAddressRefused // "AddressRefused"
	// ReasonStaticRange: a pod has an address from a static range without a grant, or a grant that the
	// ranges no longer allow. It keeps the address.
	ReasonStaticRange = problem.ReasonStaticRange // "StaticRangeMismatch"
	// ReasonFlood: a virtual machine's guest uses so many addresses that
	// OVN ignores it for a while.
	ReasonFlood = problem.ReasonFlood // "TooManyAddresses"
	// ReasonNotBound: OVN has not bound a pod's port on the pod's node.
	ReasonNotBound = problem.ReasonNotBound // "PortNotBound"
	// ReasonTunnelKeysExhausted: the network's switch has more ports than OVN can number.
	ReasonTunnelKeysExhausted = problem.ReasonTunnelKeysExhausted // "TunnelKeysExhausted"
	// ReasonInvalidPolicy: a MultiNetworkPolicy is invalid. The message says what is enforced.
	ReasonInvalidPolicy = problem.ReasonInvalidPolicy // "InvalidPolicy"
	// ReasonInvalidQoS: a NetworkQoS is invalid and has no effect.
	ReasonInvalidQoS = problem.ReasonInvalidQoS // "InvalidNetworkQoS"
	// ReasonInvalidLogging: a namespace's annotation k8s.ovn.org/acl-logging has a mistake. The message says
	// what is not logged.
	ReasonInvalidLogging = problem.ReasonInvalidLogging // "InvalidACLLogging"
	// ReasonRefused: the northbound database refused the rows, or has others of the same name.
	// The controller tries again.
	ReasonRefused = problem.ReasonRefused // "NorthboundRefused"
)
