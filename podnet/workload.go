// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

// KubeVirt's label and annotation with the name of a virtual machine, which can be too long for a label.
const (
	labelVM      = "vm.kubevirt.io/name"
	annotationVM = "kubevirt.io/domain"
)

// UID returns the identity by which the node's container runtime knows a pod. A static
// pod has another UID in the API, that of its mirror pod: kubelet makes a new mirror
// pod when somebody deletes it, while the pod itself goes on.
func UID(pod metav1.Object) types.UID {
	if source, ok := pod.GetAnnotations()[corev1.MirrorPodAnnotationKey]; ok {
		return types.UID(source)
	}
	return pod.GetUID()
}

// VMName returns the name of the virtual machine that runs in the pod, in the pod's
// namespace; "" if none does. The DHCP client is then the machine's guest, not the pod.
// If the pod doesn't name the machine, VMName returns the pod's own name.
func VMName(pod *corev1.Pod) string {
	if VMLabels(pod) == nil {
		return ""
	}
	return cmp.Or(pod.Annotations[annotationVM], pod.Labels[labelVM], pod.Name)
}

// VMLabels returns labels that all pods of the pod's virtual machine have, and few
// others: the machine's name if there is such a label, else the label that marks a
// machine's pod. It returns nil if no machine runs in the pod.
func VMLabels(pod *corev1.Pod) map[string]string {
	const component, launcher = "kubevirt.io", "virt-launcher"
	if name, ok := pod.Labels[labelVM]; ok {
		return map[string]string{labelVM: name}
	}
	if pod.Labels[component] == launcher {
		return map[string]string{component: launcher}
	}
	return nil
}

// SameVM reports whether the same virtual machine runs in two different pods. It then
// migrates from one to the other, or was started again.
func SameVM(a, b *corev1.Pod) bool {
	return a.UID != b.UID && a.Namespace == b.Namespace && VMName(a) != "" && VMName(a) == VMName(b)
}

// Live reports whether a pod is neither completed nor being deleted.
func Live(p *corev1.Pod) bool {
	return !completed(p) && p.DeletionTimestamp == nil
}

// NIC identifies a virtual machine's NIC across the machine's pods. The NAD key doesn't: a NIC's NAD, and its
// place in the network selection, can change while the guest runs.
type NIC struct {
	// Interface is the name of the pod's interface.
	Interface string `json:"interface,omitempty"`
	// Network, Topology, PhysicalNetwork and VLAN are from the NAD, as it was at the ADD. The last two follow later edits.
	// Topology is empty for localnet.
	Network         string `json:"network,omitempty"`
	Topology        string `json:"topology,omitempty"`
	PhysicalNetwork string `json:"physical_network,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// Tag is the guest's tag for a VLAN of a trunk, if the network has got another VLAN since the guest started.
	Tag int `json:"tag,omitempty"`
	// Origin is the "namespace/name" of another machine of this cluster that sends its guest to the pod. The node
	// daemon writes it only if that machine's own status confirms the migration.
	Origin string `json:"origin,omitempty"`
}

// Link returns the fields of a NIC that say where the network is.
func (c *NetConf) Link() NIC {
	link := NIC{Network: c.Name, PhysicalNetwork: c.PhysicalNetworkName, VLAN: c.VLANID}
	if c.Topology != TopologyLocalnet {
		link.Topology = c.Topology
	}
	return link
}

// SameLink reports whether two NICs are known to be in one broadcast domain, so that a lease is valid on both.
// An overlay is one by itself, whatever else is on its uplink.
func (n NIC) SameLink(other NIC) bool {
	if n.Network == "" || other.Network == "" || n.Topology != other.Topology {
		return false
	}
	return n.Network == other.Network || n.segment() == other.segment()
}

func (n NIC) segment() segment.Segment {
	return segment.Of(n.Topology, n.Network, n.PhysicalNetwork, n.VLAN)
}
