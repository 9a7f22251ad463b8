// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Component counts the pods of one of our programs.
type Component struct {
	// Name is the pods' label app.kubernetes.io/name.
	Name string `json:"name"`
	// Desired is what its DaemonSets and Deployments ask for, or the number of its pods if there are none.
	// For the node daemon, it is at least the number of nodes that need one.
	Desired int `json:"desired"`
	Ready   int `json:"ready"`
	// IsUpdating says that not all pods have the latest template yet.
	IsUpdating bool `json:"updating,omitempty"`
	// Versions counts the pods by the tag or digest of their image.
	Versions map[string]int `json:"versions"`
}

// addDaemons adds what is wrong with the daemons, even on nodes without a workload.
func (h *Health) addDaemons(c Cluster) {
	for _, component := range c.Components {
		switch {
		case component.Ready < component.Desired:
			h.await(PartName(component.Name), fmt.Sprintf("%s has %d of %d pods ready", component.Name, component.Ready, component.Desired))
		case component.IsUpdating:
			h.await(PartName(component.Name), component.Name+" has pods that are not updated yet")
		}
	}
	d := c.Daemons
	if d == nil {
		return
	}
	if len(d.Nodes) == 0 {
		h.await(NodeDaemon, "no node has a pod of "+podevent.NodeComponent)
	}
	if d.HasEmbeddedController() {
		h.miss(Controller, "the controller, which has no pod: it is missing, or runs in another program")
	}
	h.Dependencies = map[string]dependency.States{}
	for pod, answer := range d.Answers {
		if answer.Dependencies != nil {
			h.Dependencies[pod] = answer.Dependencies
		}
	}
	nodes := c.nodesThatNeedDaemons()
	for _, node := range nodes {
		for _, risk := range d.Risks(node) {
			if assess.IsFault(risk) {
				h.Findings = append(h.Findings, risk)
			} else {
				h.await(partOf(risk), risk.Message())
			}
		}
		if doubt := d.ControllerDoubt(node); doubt != "" {
			h.miss(Controller, assess.DescribeDoubt(doubt))
		}
	}
	h.Findings = append(h.Findings, d.OptionalRisks()...)
	if i := slices.IndexFunc(h.Daemons, func(c Component) bool { return c.Name == podevent.NodeComponent }); i >= 0 {
		unserved := slices.DeleteFunc(slices.Clone(nodes), d.MayServe)
		h.Daemons[i].Desired = max(h.Daemons[i].Desired, len(nodes))
		h.Daemons[i].Ready = min(h.Daemons[i].Ready, len(nodes)-len(unserved))
	}
}

// shareFaults replaces the findings of all nodes whose daemons don't run for the same cause by one. It adds those of pods that no
// node misses yet, as in a rollout that is stuck.
func (h *Health) shareFaults(report *kuberules.Report) {
	faults, others := assess.SharedFaults(report, h.Findings)
	h.Findings = []finding.Finding{}
	var tentative []string
	for _, f := range faults {
		if f.IsTentative {
			tentative = append(tentative, f.Message())
			h.doubts = append(h.doubts, doubt{partOf(f.Finding), Starting})
			continue
		}
		h.Findings = append(h.Findings, f.Finding)
	}
	slices.SortStableFunc(h.Findings, func(a, b finding.Finding) int {
		return slices.Index(daemonReasons, a.Reason) - slices.Index(daemonReasons, b.Reason)
	})
	h.Findings = append(h.Findings, others...)
	h.Pending = slices.Insert(h.Pending, 0, tentative...)
	assess.SortFindings(h.Findings)
}

// daemonReasons has the reasons of shared faults, with those first that matter most to workloads.
var daemonReasons = []string{podevent.NodeNotReady, podevent.NodeDaemonNotReady, podevent.ControllerNotReady, podevent.DaemonNotReady}

// nodesThatNeedDaemons returns the nodes that have a node daemon's pod or a workload, or whose resources still attract workloads.
func (c Cluster) nodesThatNeedDaemons() []string {
	nodes := sets.KeySet(c.Daemons.Nodes)
	for _, a := range c.Attachments {
		nodes.Insert(a.Node)
	}
	resources := sets.New(slices.Collect(maps.Values(c.NADResources))...)
	for _, node := range c.Nodes {
		for name, quantity := range node.Status.Allocatable {
			if resources.Has(name) && !quantity.IsZero() && !node.Spec.Unschedulable {
				nodes.Insert(node.Name)
			}
		}
	}
	return sets.List(nodes.Delete(""))
}

// withoutInventedNodes returns the attachments. A pod's owner can name any node, so one that has neither a Node nor a daemon
// is the fault of that pod alone.
func (c Cluster) withoutInventedNodes() []ListedAttachment {
	if len(c.Nodes) == 0 || c.Daemons == nil {
		return c.Attachments
	}
	known := sets.KeySet(c.Daemons.Nodes).Insert("")
	for _, node := range c.Nodes {
		known.Insert(node.Name)
	}
	all := slices.Clone(c.Attachments)
	for i, a := range all {
		if known.Has(a.Node) {
			continue
		}
		all[i].Node = ""
		all[i].Findings = []finding.Finding{assess.RiskOf(a.subject(), podevent.InvalidNetworkSelection, fmt.Sprintf("the pod's Node %q does not exist", a.Node))}
	}
	return all
}

// withoutDPUNodes leaves out the DPUs and their hosts, which are not meant to have the daemons. A workload that has come to such
// a node has a fault of its own. A node that has a node daemon in spite of its label counts like any other.
func (c Cluster) withoutDPUNodes() Cluster {
	if c.Daemons == nil {
		return c
	}
	leftOut := sets.New[string]()
	for _, node := range c.Nodes {
		if installation.IsDPUNode(node.Labels) && len(c.Daemons.Nodes[node.Name]) == 0 {
			leftOut.Insert(node.Name)
		}
	}
	if len(leftOut) == 0 {
		return c
	}
	c.Nodes = slices.DeleteFunc(slices.Clone(c.Nodes), func(node *corev1.Node) bool { return leftOut.Has(node.Name) })
	c.Attachments = slices.Clone(c.Attachments)
	for i, a := range c.Attachments {
		if leftOut.Has(a.Node) {
			c.Attachments[i].Node = ""
			c.Attachments[i].Findings = []finding.Finding{a.findingOnDPUNode()}
		}
	}
	return c
}

func (a ListedAttachment) findingOnDPUNode() finding.Finding {
	f := assess.RiskOf(a.subject(), podevent.InvalidNetworkSelection,
		fmt.Sprintf("the pod is on node %s, which is a DPU or the host of one, and the node daemon doesn't run on such nodes", a.Node))
	if !a.Works {
		f.Impact = finding.Outage
	}
	f.Remedies = []finding.Remedy{propose.Step("run the workload on another node, or give it a DHCP network of OVN-Kubernetes (docs/guides/cni-dhcp-daemon.md#hosts-of-dpus)")}
	return f
}
