// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package learning decides whether an address that OVN has learned from ARP is accepted.
//
// A network whose guests may choose their address has a learner: a router whose port on the switch makes ovn-controller
// fill MAC_Binding (learner.go). [Learner.EvaluateBindings] checks the bindings of a MAC address (bindings.go).
package learning
