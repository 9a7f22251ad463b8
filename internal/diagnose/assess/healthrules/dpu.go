// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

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
	f := assess.RiskOf(a.subject(), podevent.NodeDaemonNotReady,
		fmt.Sprintf("the pod is on node %s, which is a DPU or the host of one, and the node daemon doesn't run on such nodes", a.Node))
	if !a.Works {
		f.Impact = finding.Outage
	}
	f.Remedies = []finding.Remedy{propose.Step("run the workload on another node, or give it a DHCP network of OVN-Kubernetes (docs/guides/cni-dhcp-daemon.md#hosts-of-dpus)")}
	return f
}
