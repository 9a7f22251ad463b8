// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package policyquery has the question whether the rules of a policy allow a connection, and its answer. Package
// internal/policy answers it from the parsed rules that it also compiles into ACLs.
package policyquery

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// Match says whether something matches. The values are ordered, so min combines them as "and", and max as "or".
type Match uint8

// Maybe means that the answer depends on something that is not known.
const (
	No Match = iota
	Maybe
	Yes
)

// If returns Yes or No.
func If(matches bool) Match {
	if matches {
		return Yes
	}
	return No
}

// ICMP is the protocol of a ping. A policy can't name it, so only rules without ports allow it.
const ICMP corev1.Protocol = "ICMP"

// Service is the protocol and the destination port of a connection.
type Service struct {
	Protocol corev1.Protocol `json:"protocol"`
	Port     int             `json:"port,omitempty"`
}

// Connection is a new connection, as the port of a selected pod sees it.
type Connection struct {
	Service
	// OwnPorts are the named ports of the selected pod.
	OwnPorts namedport.List
	// Peer is the address of the other end, or the zero Addr if that is not known.
	Peer netip.Addr
	// Owners are the pods that have that address. A virtual IP can have several, and an outside host's has none.
	Owners []Pod
	// MayHaveUnseenOwner means that Owners may lack pods, except those of the namespaces in Searched.
	MayHaveUnseenOwner bool
	Searched           []string
}

// Pod is what the rules of a policy can tell about a pod.
type Pod struct {
	Namespace string
	// NamespaceLabels is nil if the labels are not known.
	NamespaceLabels map[string]string
	Labels          map[string]string
	// IsUnknownLabel reports whether Labels may be wrong about a key. It may be nil.
	IsUnknownLabel func(key string) bool
	Ports          namedport.List
	// OnNetwork says whether the pod has the address on the policy's network. Selectors know no other addresses.
	OnNetwork Match
}
