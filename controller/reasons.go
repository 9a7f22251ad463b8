// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Reasons of the problems that Source.Report gets.
const (
	// ReasonInvalidConfig: the configuration in a NAD is invalid.
	ReasonInvalidConfig = podevent.InvalidNetworkConfig // "InvalidNetworkConfig"
	// ReasonUnknownGateway: a gateway node of a layer2 network doesn't exist. The NAD is served.
	ReasonUnknownGateway = podevent.UnknownGatewayNode // "UnknownGatewayNode"
	// ReasonUnmappedGateway: a gateway node of a layer2 network has no bridge mapping for the uplink. The NAD is served.
	ReasonUnmappedGateway = podevent.UnmappedGatewayNode // "UnmappedGatewayNode"
	// ReasonUnknownKey: the configuration in a NAD has keys without effect. The NAD is served.
	ReasonUnknownKey = podevent.UnknownNetworkConfigKey // "UnknownNetworkConfigKey"
	// ReasonWrongResourceName means that a NAD names another extended resource than that of its own segment.
	ReasonWrongResourceName = podevent.WrongResourceName // "WrongResourceName"
	// ReasonConflictingConfig: a NAD's settings conflict with another NAD's, or with the network in use.
	ReasonConflictingConfig = podevent.ConflictingNetworkConfig // "ConflictingNetworkConfig"
	// ReasonNameCollision: rows would have the names of other rows. Different names of networks and
	// NADs can have the same prefix.
	ReasonNameCollision = podevent.NameCollision // "NameCollision"
	// ReasonInvalidAnnotation: a pod's annotation, or an entry of it, can't be used.
	// Existing rows stay as they are.
	ReasonInvalidAnnotation = podevent.InvalidAnnotation // "InvalidAnnotation"
	// ReasonNetworkUnusable: a NAD that a pod or policy refers to is missing or not served.
	// Existing rows stay as they are.
	ReasonNetworkUnusable = podevent.NetworkUnusable // "NetworkUnusable"
	// ReasonMACInUse: another port of the network has the pod's MAC address.
	ReasonMACInUse = podevent.MACAddressInUse // "MACAddressInUse"
	// ReasonClientIDInUse: another port of the network has the DHCP client identifier that the
	// pod's attachment would send, or with which its guest has leased that port's address.
	ReasonClientIDInUse = podevent.DHCPClientIDInUse // "DHCPClientIDInUse"
	// ReasonAddressInUse: another port of the network has the pod's IP address.
	ReasonAddressInUse = podevent.AddressInUse // "AddressInUse"
	// ReasonAddressHeldInOtherZone: the controller of another zone has yet to take the pod's IP address from a guest.
	ReasonAddressHeldInOtherZone = podevent.AddressHeldInOtherZone // "AddressHeldInOtherZone"
	// ReasonAddressContested: another pod wants the IP address that the pod has.
	ReasonAddressContested = podevent.AddressContested // "AddressContested"
	// ReasonAddressRefused: a virtual machine's guest uses an address that
	// is not accepted as its own.
	ReasonAddressRefused = podevent.AddressRefused // "AddressRefused"
	// ReasonStaticRange: a pod has an address from a static range without a grant, or a grant that the
	// ranges no longer allow. It keeps the address.
	ReasonStaticRange = podevent.StaticRangeMismatch // "StaticRangeMismatch"
	// ReasonFamilyTurnedOff: the network no longer has the IP family of one of the pod's addresses.
	ReasonFamilyTurnedOff = podevent.IPFamilyTurnedOff // "IPFamilyTurnedOff"
	// ReasonInvalidGrant: a grant of static ranges or privileges is invalid, and has no effect.
	ReasonInvalidGrant = podevent.InvalidGrant // "InvalidGrant"
	// ReasonUnknownNamespace: a NetworkGrant names a namespace that doesn't exist, and that resembles another.
	ReasonUnknownNamespace = podevent.UnknownNamespace // "UnknownNamespace"
	// ReasonAdoptionNotRecorded: the record of an adopted address can't be read or written. The controller tries again.
	ReasonAdoptionNotRecorded = podevent.AdoptionNotRecorded // "AdoptionNotRecorded"
	// ReasonFlood: a virtual machine's guest uses so many addresses that
	// OVN ignores it for a while.
	ReasonFlood = podevent.TooManyAddresses // "TooManyAddresses"
	// ReasonNotBound: OVN has not bound a pod's port on the pod's node.
	ReasonNotBound = podevent.PortNotBound // "PortNotBound"
	// ReasonTunnelKeysExhausted: the network's switch has more ports than OVN can number.
	ReasonTunnelKeysExhausted = podevent.TunnelKeysExhausted // "TunnelKeysExhausted"
	// ReasonInvalidPolicy: a MultiNetworkPolicy is invalid. The message says what is enforced.
	ReasonInvalidPolicy = podevent.InvalidPolicy // "InvalidPolicy"
	// ReasonInvalidQoS: a NetworkQoS is invalid and has no effect.
	ReasonInvalidQoS = podevent.InvalidNetworkQoS // "InvalidNetworkQoS"
	// ReasonInvalidLogging: a namespace's annotation k8s.ovn.org/acl-logging has a mistake. The message says
	// what is not logged.
	ReasonInvalidLogging = podevent.InvalidACLLogging // "InvalidACLLogging"
	// ReasonRefused: the northbound database refused the rows, or has others of the same name.
	// The controller tries again.
	ReasonRefused = podevent.NorthboundRefused // "NorthboundRefused"
	// ReasonInternalError: the controller has panicked in its work on the object. The object's rows stay as they are,
	// except that a policy allows nothing.
	ReasonInternalError = podevent.InternalError // "InternalError"
)
