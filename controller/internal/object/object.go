// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package object names the Kubernetes objects that the controller reads.
package object

import (
	"cmp"
	"strings"
)

// Kinds of the objects that the controller reads.
const (
	KindPod  = "Pod"
	KindNAD  = "NetworkAttachmentDefinition"
	KindNode = "Node"

	KindNamespace = "Namespace"
	KindPolicy    = "MultiNetworkPolicy"
	KindQoS       = "NetworkQoS"

	KindClusterNetwork = "ClusterUserDefinedNetwork"
	KindGrant          = "NetworkGrant"
)

// Ref identifies an object of the source. Nodes, namespaces, cluster networks and grants have no Namespace.
type Ref struct{ Kind, Namespace, Name string }

// Pod returns the pod with this "namespace/name".
func Pod(name string) Ref { return Named(KindPod, name) }

// NAD returns the NetworkAttachmentDefinition with this "namespace/name".
func NAD(name string) Ref { return Named(KindNAD, name) }

// Named returns the object with this kind and "namespace/name".
func Named(kind, name string) Ref {
	namespace, name, _ := strings.Cut(name, "/")
	return Ref{kind, namespace, name}
}

// String returns the kind and the name, as logs show them.
func (o Ref) String() string {
	if o.Namespace == "" {
		return o.Kind + " " + o.Name
	}
	return o.Kind + " " + o.Namespace + "/" + o.Name
}

// NamespacedName returns "namespace/name".
func (o Ref) NamespacedName() string { return o.Namespace + "/" + o.Name }

// Compare orders objects by kind, namespace and name.
func (o Ref) Compare(other Ref) int {
	return cmp.Or(strings.Compare(o.Kind, other.Kind), strings.Compare(o.Namespace, other.Namespace), strings.Compare(o.Name, other.Name))
}
