// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Component counts the pods of one of our programs.
type Component struct {
	// Name is the pods' label app.kubernetes.io/name.
	Name string `json:"name"`
	// Desired is what its DaemonSets and Deployments ask for, or the number of its pods if there are none.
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
			h.Pending = append(h.Pending, fmt.Sprintf("%s has %d of %d pods ready", component.Name, component.Ready, component.Desired))
		case component.IsUpdating:
			h.Pending = append(h.Pending, component.Name+" has pods that are not updated yet")
		}
	}
	d := c.Daemons
	if d == nil {
		return
	}
	if len(d.Nodes) == 0 {
		h.Pending = append(h.Pending, "no node has a pod of "+podevent.NodeComponent)
	}
	if d.HasEmbeddedController() {
		h.Unread = append(h.Unread, "the controller, which has no pod: it is missing, or runs in another program")
	}
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		d.EachProblem(node, func(reason, observation string) {
			f := assess.RiskOf(finding.Subject{Kind: finding.Node, Name: node, Node: node}, reason, observation)
			f.Remedies = []finding.Remedy{{Text: finding.RowOf(reason).Step()}}
			h.Findings = append(h.Findings, f)
		})
	}
}
