// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// clusterNetwork is the key of the entry that OVN-Kubernetes writes into the annotation of each of its pods.
const clusterNetwork = "default"

// HasOVNKubernetesType reports whether the configuration is a DHCP network with the plugin type of OVN-Kubernetes.
// Such a network is ours if we are installed in place of OVN-Kubernetes. In a cluster that runs OVN-Kubernetes, it is
// one of that program's own DHCP networks.
func (c Config) HasOVNKubernetesType() bool {
	return c.Declared.DHCP && c.Declared.Plugin == plugintype.OVNKubernetes
}

// IsPodOfOVNKubernetes reports whether a pod's annotations show that it was started in a cluster that runs OVN-Kubernetes.
func IsPodOfOVNKubernetes(pod metav1.Object) bool {
	return podnet.AnnotationKeyOf(pod) == podnet.OwnAnnotation || isOnClusterNetwork(pod)
}

func isOnClusterNetwork(pod metav1.Object) bool {
	networks, _ := podnet.AnnotationKey(podnet.Annotation).Networks(pod) // an unreadable annotation has no entries
	return slices.Contains(networks.Keys(), clusterNetwork)
}

// AttachedByOVNKubernetes reports whether ovnkube-node, and not our node daemon, makes a pod's attachment to this
// network. It decides from the pod alone, since most users aren't allowed to read how this product is installed.
func (c Config) AttachedByOVNKubernetes(pod metav1.Object, nadKey string) bool {
	if !c.HasOVNKubernetesType() || !isOnClusterNetwork(pod) {
		return false
	}
	entry, exists, _ := podnet.AnnotationKeyOf(pod).Entry(pod, nadKey)
	// After we have taken a network over from OVN-Kubernetes, our node daemon attaches the new sandboxes of old pods.
	// Only the annotation entries that it writes have dhcp.state.
	// An entry without DHCP is a mistake, which trace explains.
	return !exists || entry.IPAMMode == podnet.IPAMTypeDHCP && entry.DHCP.State == ""
}
