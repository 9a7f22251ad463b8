// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// problemFinders are the observers without which a workload's fault can go unnoticed.
var problemFinders = observer.Set{observer.Drops, observer.Problems, observer.SiteProbes}

// addDisabledObservers goes by the daemons' pods. A pod's owner can write its entries, so these count only on a node that has none.
func (h *Health) addDisabledObservers(c Cluster) {
	for _, name := range observer.All() {
		nodes := sets.KeySet(c.Daemons.NodesWithout(name))
		for _, a := range c.Attachments {
			if slices.Contains(a.DisabledObservers, string(name)) && (c.Daemons == nil || len(c.Daemons.Nodes[a.Node]) == 0) {
				nodes.Insert(a.Node)
			}
		}
		if len(nodes.Delete("")) == 0 {
			continue
		}
		if h.DisabledObservers == nil {
			h.DisabledObservers = map[observer.Name][]string{}
		}
		h.DisabledObservers[name] = sets.List(nodes)
		if c.Daemons != nil && len(c.Daemons.Nodes) > 0 && nodes.IsSuperset(sets.KeySet(c.Daemons.Nodes)) {
			h.DisabledEverywhere = h.DisabledEverywhere.With(name)
		}
	}
}

// IsPartlyChecked reports whether a node lacks an observer that finds problems.
func (h Health) IsPartlyChecked() bool {
	return slices.ContainsFunc(problemFinders, func(name observer.Name) bool { return len(h.DisabledObservers[name]) > 0 })
}

// markUnchecked notes which networks and how many workloads the disabled observers leave unchecked.
func (h *Health) markUnchecked(attachments []ListedAttachment) {
	if !h.IsPartlyChecked() {
		return
	}
	disabled := map[string]observer.Set{} // by node
	for name, nodes := range h.DisabledObservers {
		for _, node := range nodes {
			disabled[node] = disabled[node].With(name)
		}
	}
	nads := sets.New[string]()
	probed := slices.Clone(attachments)
	for i, a := range attachments {
		if slices.ContainsFunc(problemFinders, disabled[a.Node].Has) {
			nads.Insert(a.NAD)
		}
		probed[i].IsUnmeasured = a.IsUnmeasured && assess.ChecksReachability(disabled[a.Node])
	}
	h.Unprobed = h.Workloads.Unmeasured - countWorkloads(probed).Unmeasured
	for i, n := range h.Networks {
		h.Networks[i].IsPartlyChecked = nads.HasAny(n.NADs...)
	}
}
