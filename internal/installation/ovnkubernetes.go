// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// What OVN-Kubernetes writes on nodes. Its chassis ID and zone name prove nothing, since our own users set them too.
const (
	nodeSubnets = "k8s.ovn.org/node-subnets"
	nodeTransit = "k8s.ovn.org/node-transit-switch-port-ifaddr" // with interconnect only
	nodeZone    = "k8s.ovn.org/zone-name"                       // up to v1.3
	defaultZone = "global"
)

// NodePodSelector selects the pods of ovnkube-node, in OVN-Kubernetes' chart and in OpenShift.
const NodePodSelector = "app=ovnkube-node"

// Zones says how OVN-Kubernetes divides the nodes among OVN's databases.
type Zones string

// The layouts of zones, as messages name them.
const (
	UnknownZones   Zones = "zones that no node names yet"
	SingleZone     Zones = "central databases"
	ZonePerNode    Zones = "a zone for each node"
	MultiNodeZones Zones = "zones of several nodes"
)

// OVNKubernetes is what a cluster has of OVN-Kubernetes. The zero value stands for nothing.
type OVNKubernetes struct {
	// Evidence says how it was found.
	Evidence string
	Zones    Zones
}

// Present reports whether the cluster has OVN-Kubernetes, even if that doesn't run at the moment.
func (o OVNKubernetes) Present() bool { return o.Evidence != "" }

// DetectOVNKubernetes concludes from nodes, and from the pods that NodePodSelector selects. removed is the
// administrator's word that OVN-Kubernetes is gone for good; its annotations outlive it.
func DetectOVNKubernetes(nodes []metav1.ObjectMeta, pods []corev1.Pod, removed bool) OVNKubernetes {
	annotated := slices.DeleteFunc(slices.Clone(nodes), func(node metav1.ObjectMeta) bool {
		return node.Annotations[nodeSubnets] == ""
	})
	for _, pod := range pods {
		// Tenants can give a pod any label, but they can neither annotate nodes nor use these namespaces.
		if pod.Spec.HostNetwork && (IsSystemNamespace(pod.Namespace) || len(annotated) > 0) {
			return OVNKubernetes{Evidence: fmt.Sprintf("pod %s/%s", pod.Namespace, pod.Name), Zones: zonesOf(annotated)}
		}
	}
	if removed || len(annotated) == 0 {
		return OVNKubernetes{}
	}
	return OVNKubernetes{Evidence: fmt.Sprintf("annotation %s of node %s", nodeSubnets, annotated[0].Name), Zones: zonesOf(annotated)}
}

// IsSystemNamespace reports whether a namespace is one in which OVN-Kubernetes or Multus is usually installed.
func IsSystemNamespace(name string) bool {
	return slices.Contains([]string{metav1.NamespaceSystem, "ovn-kubernetes", "openshift-ovn-kubernetes", "openshift-multus"}, name)
}

func zonesOf(nodes []metav1.ObjectMeta) Zones {
	zones := map[string]bool{}
	perNode := true
	for _, node := range nodes {
		zone := node.Annotations[nodeZone]
		if zone == "" {
			continue // it is joining, or no node has the annotation
		}
		zones[zone] = true
		perNode = perNode && zone == node.Name
	}
	interconnect := slices.ContainsFunc(nodes, func(node metav1.ObjectMeta) bool { return node.Annotations[nodeTransit] != "" })
	switch {
	case len(zones) == 0 && !interconnect:
		return UnknownZones
	case perNode:
		return ZonePerNode
	case len(zones) == 1 && zones[defaultZone]:
		return SingleZone
	}
	return MultiNodeZones
}

// DPULabels are the labels that OVN-Kubernetes and OpenShift give to a node whose Open vSwitch runs on a DPU, and to the DPU itself.
var DPULabels = []string{
	"k8s.ovn.org/dpu-host", "k8s.ovn.org/dpu",
	"network.operator.openshift.io/dpu-host", "network.operator.openshift.io/dpu",
}

// IsDPUNode reports whether a node's labels make it a DPU or the host of one. The node daemon and the zones' controllers
// don't run on such nodes.
func IsDPUNode(labels map[string]string) bool {
	return slices.ContainsFunc(DPULabels, func(label string) bool {
		_, found := labels[label]
		return found
	})
}
