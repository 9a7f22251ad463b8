// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package evidence has what the commands ask the daemons, and what these answer. It contains no rule. The last release's commands
// read the answers too, so their JSON must keep the fields that those commands use.
package evidence

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Evidence is everything that was found out about one attachment.
type Evidence struct {
	Question
	// Subject is the pod, nil if there is none.
	Subject *corev1.Pod
	// PluginType is the type of the CNI plugin whose networks are served.
	PluginType string
	// NADConfig is the spec.config of the NAD. NADError says why there is none, or why the user may not read it.
	NADConfig string
	NADError  error
	// NADOwner is the name of the ClusterUserDefinedNetwork that controls the NAD, "" for none.
	NADOwner string
	// NADResource is the resource of ours that the NAD names, rightly or not. It is "" for none.
	NADResource corev1.ResourceName
	// Placement is set if the pod AwaitsPlacement.
	Placement *Placement
	// SiblingNADs has the spec.config of the other NADs of the network, by namespace/name. A remedy must change them alike.
	SiblingNADs map[string]string
	// ClusterNodes are all Nodes, if a remedy may grant addresses. None grants theirs or their pods'.
	ClusterNodes []*corev1.Node
	// LacksVirtualMachine says that the pod's guest is known to have no VirtualMachine that a remedy could patch.
	LacksVirtualMachine bool
	// Events are warnings on the pod, the newest last.
	Events []podevent.Problem
	// Node and Controller are nil if they did not answer; NodeError and ControllerError
	// say why. It may be that the user may not ask them.
	Node            *Node
	NodeError       error
	Controller      *Controller
	ControllerError error
	// Compared has the answers of a few nodes to a question about the whole network. They are asked only if the attachment has
	// no address, and no DHCP server answers its node. That node may be among them.
	Compared []*Node
	// Relayed has, by gateway node, the messages that were seen on the uplink of a layer2 or layer3 network while clients got no offer.
	Relayed map[string][]RelayedMessage
	// WorkingNode is another node on which the peer of Node.Reachability has just answered what it doesn't answer here: any
	// request, or a larger packet. It is "" if none is known.
	WorkingNode string
}

// Placement is what the API says about the nodes to which a pending pod could go.
type Placement struct {
	// Nodes is complete unless NodesError is set.
	Nodes      []*corev1.Node
	NodesError error
	// PodsError says why not all pods were counted.
	PodsError error
	// Taken has the requests of the counted pods, by node.
	Taken map[string]map[corev1.ResourceName]int64
	// GuestNode has a running pod of the same VM, which KubeVirt's anti-affinity keeps a migration's target away from.
	GuestNode string
	// SchedulingOff has the nodes on which the observer scheduling is known to be turned off.
	SchedulingOff map[string]bool
}

// OtherWorkloads returns those in the controller's answer, if there is one.
func (e Evidence) OtherWorkloads() []OtherWorkload {
	if e.Controller == nil {
		return nil
	}
	return e.Controller.OtherWorkloads
}

// WorkloadWithNeighbor returns the first other workload that names a host on the VLAN, or the zero value.
func (e Evidence) WorkloadWithNeighbor() OtherWorkload {
	for _, other := range e.OtherWorkloads() {
		if other.Neighbor.Is4() && e.Overlay == nil {
			return other
		}
	}
	return OtherWorkload{}
}
