// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podnet describes a pod's attachment to a network, in the forms that
// the node daemon and the controller share: the network's configuration in the NAD, the
// pod's selection of networks, the pod-networks annotation, and the names that follow
// from them. Everything here is pure and safe for concurrent use.
package podnet

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

// Topologies, role and IPAM type of the networks that this product serves.
const (
	TopologyLocalnet = "localnet"
	TopologyLayer2   = segment.Layer2
	TopologyLayer3   = segment.Layer3
	RoleSecondary    = "secondary"
	IPAMTypeDHCP     = "dhcp"
)

// separators are the characters that OVN-Kubernetes replaces in names for OVN.
var separators = strings.NewReplacer("-", ".", "/", ".")

// Prefix returns OVN-Kubernetes' prefix for names that belong to a network or a NAD:
// '-' and '/' become '.', and '_' ends it. Different names can have the same prefix, so
// whoever creates rows must refuse such a pair.
func Prefix(name string) string {
	return separators.Replace(name) + "_"
}

// SamePrefix reports whether two names have the same Prefix, without building either.
func SamePrefix(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	becomesDot := func(c byte) bool { return c == '-' || c == '/' || c == '.' }
	for i := range len(a) {
		if a[i] != b[i] && !(becomesDot(a[i]) && becomesDot(b[i])) {
			return false
		}
	}
	return true
}

// ClusterNetworkName returns the name of the network that a ClusterUserDefinedNetwork defines.
func ClusterNetworkName(name string) string { return "cluster_udn_" + name }

// SwitchName returns the name of a localnet network's Logical_Switch.
func SwitchName(network string) string {
	return Prefix(network) + "ovn_localnet_switch"
}

// LocalnetPortName returns the name of the Logical_Switch_Port of type localnet that
// joins a network's switch to the physical network.
func LocalnetPortName(network string) string {
	return Prefix(network) + "ovn_localnet_port"
}

// LearnerName returns the name of the Logical_Router through which OVN learns who has
// which address on a network.
func LearnerName(network string) string {
	return Prefix(network) + "ovn_localnet_learner"
}

// LearnerPortName returns the name of the learner's Logical_Router_Port.
func LearnerPortName(network string) string {
	return LearnerName(network) + "_port"
}

// LearnerSwitchPortName returns the name of the Logical_Switch_Port of type router that
// joins the learner to its network's switch.
func LearnerSwitchPortName(network string) string {
	return LearnerName(network) + "_switch_port"
}

// PortName returns the name of the Logical_Switch_Port of a pod's attachment, which is
// also the iface-id of its OVS interface. nadKey is "namespace/name", or
// "namespace/name/n" for the n-th further attachment of that NAD.
func PortName(nadKey, namespace, pod string) string {
	return Prefix(nadKey) + namespace + "_" + pod
}

// NADKey returns the NAD key of the n-th further attachment of a NAD ("namespace/name")
// in a pod. The first attachment has n = 0.
func NADKey(nadName string, n int) string {
	if n == 0 {
		return nadName
	}
	return fmt.Sprintf("%s/%d", nadName, n)
}

// NADName returns the "namespace/name" of the NAD that a NAD key belongs to.
func NADName(nadKey string) string {
	namespace, rest, _ := strings.Cut(nadKey, "/")
	name, _, numbered := strings.Cut(rest, "/")
	if !numbered {
		return nadKey
	}
	return namespace + "/" + name
}
