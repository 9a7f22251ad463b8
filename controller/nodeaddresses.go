// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

// nodeAddressSource is a directory of objects. It needn't have Nodes, so it keeps what the node daemons publish apart
// from them, and reports a change of that as one of the Node.
type nodeAddressSource interface {
	NodeAddresses(node string) string
}

// publishedAddressesIn returns a function that returns what a source has of a node's addresses apart from the Node.
func publishedAddressesIn(source Source) func(node string) string {
	if source, ok := source.(nodeAddressSource); ok {
		return source.NodeAddresses
	}
	return func(string) string { return "" }
}

// storeNodeAddresses stores the addresses of a node, whose object may be nil.
func (l *loop) storeNodeAddresses(name string, node *corev1.Node) {
	evidence := nodeaddr.EvidenceIn(node)
	evidence.Published = cmp.Or(l.published(name), evidence.Published)
	if err := l.state.SetNodeAddresses(name, evidence); err != nil {
		l.log.Warn("can't read all addresses of a node, so pods may be able to take some", "node", name, "err", err)
	}
}
