// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ResourceHealth says which nodes offer the resource of the networks on one segment.
type ResourceHealth struct {
	Name corev1.ResourceName `json:"name"`
	// OfferedBy has the nodes on which the scheduler may put a pod that requests the resource.
	OfferedBy []string `json:"offeredBy"`
	// CannotStartOn has those of them that have no working daemon, or no working controller in their own zone.
	CannotStartOn []string `json:"cannotStartOn,omitempty"`
	// NotOfferedBy has the other nodes, by their reason.
	NotOfferedBy map[noderesource.Reason][]string `json:"notOfferedBy,omitempty"`
	// TurnedOffOn has those of them that are NotReported because their observer scheduling is turned off.
	TurnedOffOn []string `json:"turnedOffOn,omitempty"`
}

// Reasons returns NotOfferedBy for people, in which the nodes of TurnedOffOn have a reason of their own.
func (r ResourceHealth) Reasons() map[noderesource.Reason][]string {
	if len(r.TurnedOffOn) == 0 {
		return r.NotOfferedBy
	}
	reasons := maps.Clone(r.NotOfferedBy)
	reasons[assess.TurnedOff] = r.TurnedOffOn
	reasons[assess.NotReported] = slices.DeleteFunc(slices.Clone(reasons[assess.NotReported]), sets.New(r.TurnedOffOn...).Has)
	maps.DeleteFunc(reasons, func(_ noderesource.Reason, nodes []string) bool { return len(nodes) == 0 })
	return reasons
}

// addResources adds the resources that NADs name. A node without one is no fault, since it may not be meant to have the VLAN.
func (h *Health) addResources(c Cluster) {
	users := map[corev1.ResourceName][]ReportedObject{}
	for _, key := range slices.Sorted(maps.Keys(c.NADResources)) {
		named := c.NADResources[key]
		config := c.NADs[key]
		if named == "" || !c.serves(config) || config.Conf == nil {
			continue
		}
		namespace, name, _ := strings.Cut(key, "/")
		nad := ReportedObject{Kind: nadKind, Namespace: namespace, Name: name}
		if mistake := config.ResourceMistake(named); mistake != "" {
			h.Findings = append(h.Findings, nad.findingOf(podevent.WrongResourceName, mistake))
			continue
		}
		users[named] = append(users[named], nad)
	}
	if len(c.Nodes) == 0 { // They were not read.
		return
	}
	h.Resources = offersOn(c.Nodes, c.Daemons, slices.Sorted(maps.Keys(users)))
	for _, r := range h.Resources {
		// A daemon that is not ready has a finding of its own, and its node may well have the network.
		isUnknown := slices.ContainsFunc(r.NotOfferedBy[assess.NotReported], func(node string) bool {
			return !c.Daemons.MayServe(node) && (len(c.Daemons.Nodes[node]) > 0 || c.Daemons.IsExplained(node))
		})
		if !isUnknown {
			h.addMissingOffer(r, users[r.Name])
		}
	}
}

// offersOn returns the resources that the fewest nodes offer first. It parses the reports of each node only once.
func offersOn(nodes []*corev1.Node, daemons *assess.Daemons, names []corev1.ResourceName) (resources []ResourceHealth) {
	for _, name := range names {
		resources = append(resources, ResourceHealth{Name: name, OfferedBy: []string{}, NotOfferedBy: map[noderesource.Reason][]string{}})
	}
	for _, node := range nodes {
		reports := noderesource.ReportsOf(node)
		isDown := slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue
		})
		isTurnedOff := daemons.DisabledOn(node.Name).Has(observer.Scheduling)
		isServed := daemons.MayServe(node.Name)
		canStart := isServed && (daemons == nil || daemons.ZoneProblem(node.Name) == "")
		for i := range resources {
			r := &resources[i]
			offer := reports.Offer(node, r.Name)
			if isTurnedOff || !isServed && offer.Withheld != noderesource.DaemonNotReady {
				offer = noderesource.Offer{Quantity: offer.Quantity} // The report may be outdated.
			}
			why := assess.WhyNotOffered(offer)
			switch {
			case isDown:
				why = assess.NodeNotReady
			case why == "" && node.Spec.Unschedulable:
				why = assess.Cordoned
			case why == "" && assess.IsReservedForControlPlane(node.Spec.Taints):
				why = assess.ControlPlane
			}
			if why == assess.NotReported && isTurnedOff {
				r.TurnedOffOn = append(r.TurnedOffOn, node.Name)
			}
			if why != "" {
				r.NotOfferedBy[why] = append(r.NotOfferedBy[why], node.Name)
				continue
			}
			r.OfferedBy = append(r.OfferedBy, node.Name)
			if !canStart {
				r.CannotStartOn = append(r.CannotStartOn, node.Name)
			}
		}
	}
	slices.SortStableFunc(resources, func(a, b ResourceHealth) int { return len(a.OfferedBy) - len(b.OfferedBy) })
	return resources
}

// addMissingOffer reports the NADs of a resource that no node offers.
func (h *Health) addMissingOffer(r ResourceHealth, nads []ReportedObject) {
	if len(r.OfferedBy) > 0 {
		return
	}
	if len(r.NotOfferedBy[noderesource.Testing]) > 0 {
		h.await(Networks, "the nodes are still testing "+string(r.Name))
		return
	}
	var all assess.UnfitNodes
	reasons := r.Reasons()
	for _, why := range slices.Sorted(maps.Keys(reasons)) {
		all.Add(assess.NotOffered(r.Name, nads[0].Namespace+"/"+nads[0].Name, why), reasons[why]...)
	}
	for _, nad := range nads {
		h.Findings = append(h.Findings, all.Explain(nad.findingOf(podevent.NoNodeForNetwork, "no node offers its resource, so workloads that request it can't start or migrate")))
	}
}
