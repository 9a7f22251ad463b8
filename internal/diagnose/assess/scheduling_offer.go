// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// These are further reasons why a node doesn't count as offering a resource. No daemon reports them.
const (
	// NotReported says that a node has no ready daemon, or that this doesn't know the resource.
	NotReported noderesource.Reason = "NotReported"
	// NodeNotReady says that a node gets no new workloads, whatever resources its Node still has.
	NodeNotReady noderesource.Reason = "NodeNotReady"
	// Cordoned says the same of a node that is marked as unschedulable.
	Cordoned noderesource.Reason = "Cordoned"
	// ControlPlane says the same of a node that has the taint of the control plane.
	ControlPlane   noderesource.Reason = "ControlPlane"
	notAllocatable noderesource.Reason = "NotAllocatable"
)

// WhyNotOffered returns "" if the scheduler sees the resource, whatever the node's daemon has decided since. A full node may
// still list a resource that is used up.
func WhyNotOffered(o noderesource.Offer) noderesource.Reason {
	switch {
	case o.Quantity > 0 && o.Withheld != noderesource.Full:
		return ""
	case !o.IsReported:
		return NotReported
	case o.Withheld == "":
		return notAllocatable
	}
	return o.Withheld
}

// An obstacle keeps new workloads from a node.
type obstacle struct{ text, remedy string }

const freePorts = "stop or move workloads of that network, or add nodes (docs/reference/limits.md#ports-per-node)"

// offerObstacles describes each reason for which a node doesn't offer a resource.
var offerObstacles = map[noderesource.Reason]obstacle{
	noderesource.NoMapping:      {"the physical network has no bridge", "map the physical network to an existing bridge in the node's ovn-bridge-mappings"},
	noderesource.CutOff:         {"nothing on the VLAN answers, although another node was answered", "repair the node's connection to the VLAN"},
	noderesource.Full:           {"the port limit is reached", freePorts},
	noderesource.Testing:        {"the first test of the network is under way", "wait for a minute"},
	noderesource.DaemonNotReady: {"the node daemon can't attach pods", `repair what "kubectl ovn-dhcp health" names for that node`},
	NotReported:                 {"the node daemon is missing, is not ready, or has not reported on it", "check that the node has a ready daemon, and that a network has this name in its annotation " + noderesource.NADAnnotation},
	NodeNotReady:                {"the node is not ready", "see the node's conditions: kubectl describe node"},
	Cordoned:                    {"the node is cordoned", "when the node is fit for workloads, run kubectl uncordon"},
	ControlPlane:                {"the node has the taint of the control plane", "run the workload on a worker node, or let it tolerate the taint"},
	notAllocatable:              {"the node daemon wants to offer it, but the Node's status doesn't have it", "if that lasts, see the logs of the node daemon and the kubelet"},
}

// ObstacleOf describes why a node doesn't offer a resource. nad is a NAD that names it, or "" if none is known.
func ObstacleOf(name corev1.ResourceName, nad string, why noderesource.Reason) obstacle {
	o, isKnown := offerObstacles[why]
	if !isKnown {
		o = obstacle{fmt.Sprintf("the node daemon reports %.40q", why), "see the node daemon's log"}
	}
	if why == noderesource.CutOff {
		o.remedy += fmt.Sprintf(`; "kubectl ovn-dhcp trace network %s" shows the possible causes`, plaintext.Argument(nad, "NAME"))
	}
	o.text = fmt.Sprintf("%s is not offered, because %s", name, o.text)
	return o
}

// Obstacles groups nodes, so that a large cluster takes no more lines than a small one.
type Obstacles struct {
	order []obstacle
	nodes map[obstacle][]string
}

// Add notes the nodes that have an obstacle.
func (all *Obstacles) Add(o obstacle, nodes ...string) {
	if all.nodes == nil {
		all.nodes = map[obstacle][]string{}
	}
	if all.nodes[o] == nil {
		all.order = append(all.order, o)
	}
	all.nodes[o] = append(all.nodes[o], nodes...)
}

// Explain adds the obstacles and their remedies to a finding.
func (all *Obstacles) Explain(f finding.Finding) finding.Finding {
	for _, o := range all.order {
		f.Observations = append(f.Observations, finding.Observation{Text: "on " + someNodes(all.nodes[o]) + ", " + o.text})
		isListed := slices.ContainsFunc(f.Remedies, func(r finding.Remedy) bool { return r.Text == o.remedy })
		if o.remedy != "" && !isListed {
			f.Remedies = append(f.Remedies, propose.Step(o.remedy))
		}
	}
	return f
}

func someNodes(names []string) string { return plaintext.FirstFew(names, 3) }
