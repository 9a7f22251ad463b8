// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package noderesource

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// A Node's labels are an index of its reports. They let a daemon find the few Nodes that concern it without reading all of them.
// Workloads must not select nodes by them, because a restarted kubelet ends the pods whose selector no longer matches.
const (
	answeredPrefix = "answered." + Prefix
	asksPrefix     = "asks." + Prefix
)

// AnsweredLabel returns the label of the Nodes that have a Proof for a resource.
func AnsweredLabel(name corev1.ResourceName) string {
	return answeredPrefix + strings.TrimPrefix(string(name), Prefix)
}

// AsksLabel returns the label of the Nodes that have a Challenge for a node.
func AsksLabel(node string) string { return asksPrefix + digest(node) }

// IsOurLabel reports whether a label is of one of these two kinds.
func IsOurLabel(key string) bool {
	return strings.HasPrefix(key, answeredPrefix) || strings.HasPrefix(key, asksPrefix)
}

// Labels returns the labels of a Node with these reports.
func (all Reports) Labels() map[string]string {
	labels := map[string]string{}
	for name, r := range all {
		if r.Proof != 0 {
			labels[AnsweredLabel(name)] = ""
		}
		if r.Challenge.Node != "" {
			labels[AsksLabel(r.Challenge.Node)] = ""
		}
	}
	return labels
}
