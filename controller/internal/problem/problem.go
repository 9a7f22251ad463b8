// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package problem collects what is wrong with objects, and reports it when it changes. The source turns reports
// into Events on the object and, for a policy or QoS in Kubernetes, into its condition.
package problem

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

// Problem is something wrong with an object, which its owner should know.
type Problem struct {
	Object  object.Ref
	Reason  string
	Message string
}

// New returns a problem of an object.
func New(o object.Ref, reason, message string) Problem {
	return Problem{Object: o, Reason: reason, Message: message}
}

// Reasons of problems. Package controller exports them, and says what each means.
const (
	ReasonInvalidConfig       = "InvalidNetworkConfig"
	ReasonUnknownGateway      = "UnknownGatewayNode"
	ReasonUnmappedGateway     = "UnmappedGatewayNode"
	ReasonUnknownKey          = "UnknownNetworkConfigKey"
	ReasonConflictingConfig   = "ConflictingNetworkConfig"
	ReasonNameCollision       = "NameCollision"
	ReasonInvalidAnnotation   = "InvalidAnnotation"
	ReasonNetworkUnusable     = "NetworkUnusable"
	ReasonMACInUse            = "MACAddressInUse"
	ReasonClientIDInUse       = "DHCPClientIDInUse"
	ReasonAddressInUse        = "AddressInUse"
	ReasonAddressContested    = "AddressContested"
	ReasonAddressRefused      = "AddressRefused"
	ReasonStaticRange         = "StaticRangeMismatch"
	ReasonFlood               = "TooManyAddresses"
	ReasonNotBound            = "PortNotBound"
	ReasonTunnelKeysExhausted = "TunnelKeysExhausted"
	ReasonInvalidPolicy       = "InvalidPolicy"
	ReasonInvalidQoS          = "InvalidNetworkQoS"
	ReasonInvalidLogging      = "InvalidACLLogging"
	ReasonRefused             = "NorthboundRefused"
)
