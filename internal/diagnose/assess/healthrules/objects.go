// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding/objectrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// ReportedObject is a user-defined network, policy, NetworkQoS or grant, with the controller's reports on it.
type ReportedObject struct {
	Kind, Namespace, Name string
	Generation            int64
	Conditions            []metav1.Condition
	// Invalid is the error of the controller's parser. For a user-defined network, it is about the annotation with ranges.
	Invalid error
	// NADs are those that a policy names, and Elements is its size.
	NADs     []NamedNAD
	Elements int
	// HasNetworkSelectors says that a NetworkQoS is not meant for the cluster's default network.
	HasNetworkSelectors bool
}

// NamedNAD is a NAD that a policy names. Its Config is zero if it is missing or unread.
type NamedNAD struct {
	Name      string
	Config    nadconfig.Config
	IsMissing bool
	Unread    error
}

// ObjectCounts counts the objects of one kind.
type ObjectCounts struct {
	Total  int `json:"total"`
	Broken int `json:"broken"`
	// Unconfirmed counts the others of which nothing shows that the controller has accepted them. They have no current
	// condition of ours or, for a NAD, no working workload. They may be for another plugin's networks.
	Unconfirmed int `json:"unconfirmed"`
}

const nadKind = "NetworkAttachmentDefinition"

func (h *Health) addObjects(c Cluster) {
	isEnforced := !slices.ContainsFunc(h.Findings, func(f finding.Finding) bool { return c.Daemons.EnforcementDoubt(f.Subject.Node) != "" })
	for _, o := range c.Objects {
		switch {
		case o.Kind != userDefinedKind:
			h.addObjectWithConditions(c, o, isEnforced)
		case o.Invalid != nil:
			h.Findings = append(h.Findings, o.findingOf(podevent.InvalidGrant, o.Invalid.Error()))
		}
	}
}

// addObjectWithConditions goes by the conditions for an object's latest spec. Some clusters' CRDs have no status, so without
// any it goes by the object itself. No condition confirms an object unless all daemons can enforce it.
func (h *Health) addObjectWithConditions(c Cluster, o ReportedObject, isEnforced bool) {
	ours := slices.DeleteFunc(slices.Clone(o.Conditions), func(condition metav1.Condition) bool { return !c.isOurs(o.Kind, condition) })
	ours = slices.DeleteFunc(ours, c.isStale)
	current := slices.DeleteFunc(slices.Clone(ours), func(condition metav1.Condition) bool { return condition.ObservedGeneration != o.Generation })
	var faults []finding.Finding
	switch {
	case len(current) > 0:
		faults = c.conditionFaults(o, current)
	case len(ours) > 0 || o.Kind == v1alpha1.NetworkGrantKind:
		h.await(o.part(), fmt.Sprintf("the controller has not reported on the latest spec of %s %s", o.Kind, path.Join(o.Namespace, o.Name)))
	default:
		faults = c.mistakesIn(o)
		h.addUnreadNADs(o)
	}
	h.count(o.Kind, len(faults) > 0, len(current) > 0 && isEnforced)
	h.Findings = append(h.Findings, faults...)
}

func (o ReportedObject) part() PartName {
	if o.Kind == v1alpha1.NetworkGrantKind {
		return Grants
	}
	return Policies
}

func (h *Health) addUnreadNADs(o ReportedObject) {
	for _, nad := range o.NADs {
		if nad.Unread != nil {
			h.miss(Policies, fmt.Sprintf("%s %s of %s %s: %v", nadKind, nad.Name, o.Kind, path.Join(o.Namespace, o.Name), nad.Unread))
		}
	}
}

func (h *Health) count(kind string, isBroken, isConfirmed bool) {
	counts := h.Objects[kind]
	counts.Total++
	if isBroken {
		counts.Broken++
	} else if !isConfirmed {
		counts.Unconfirmed++
	}
	h.Objects[kind] = counts
}

// isStale reports whether a condition is from a zone whose controller doesn't work.
func (c Cluster) isStale(condition metav1.Condition) bool {
	_, zone, isOfZone := strings.Cut(condition.Type, "Ready-In-Zone-")
	isKnown := c.Daemons != nil && (!c.Daemons.HasZones || len(c.Daemons.Nodes[zone]) > 0)
	return isOfZone && isKnown && !c.Daemons.MayControl(zone)
}

// isOurs reports whether a condition is from one of our controllers. The failure that a deleted node's zone has left is not.
func (c Cluster) isOurs(kind string, condition metav1.Condition) bool {
	if kind == v1alpha1.NetworkGrantKind {
		return condition.Type == v1alpha1.ConditionReady
	}
	plugin, zone, isOfZone := strings.Cut(condition.Type, "Ready-In-Zone-")
	if !isOfZone || kind == "NetworkQoS" && c.IsBesideOVNKubernetes && plugin == "" {
		return false
	}
	if condition.Status == metav1.ConditionTrue || c.Daemons == nil || !c.Daemons.HasZones || len(c.Nodes) == 0 {
		return true
	}
	return slices.ContainsFunc(c.Nodes, func(node *corev1.Node) bool { return node.Name == zone })
}

func (c Cluster) conditionFaults(o ReportedObject, conditions []metav1.Condition) []finding.Finding {
	i := slices.IndexFunc(conditions, func(condition metav1.Condition) bool { return condition.Status != metav1.ConditionTrue })
	if i < 0 {
		return nil
	}
	if o.Kind == v1alpha1.NetworkGrantKind {
		return []finding.Finding{o.findingOf(podevent.InvalidGrant, conditions[i].Message)}
	}
	// The condition has the same reason for all problems. A mistake in the object has the one that trace and the alerts show.
	reason := conditions[i].Reason
	if finding.RowOf(reason).Subject == finding.Grant { // A tenant may be able to write a condition.
		reason = podevent.InvalidPolicy
	}
	if mistakes := c.mistakesIn(o); len(mistakes) > 0 {
		reason = mistakes[0].Reason
	}
	return []finding.Finding{o.findingOf(reason, strings.TrimPrefix(conditions[i].Message, reason+": "))}
}

// mistakesIn returns the faults of a policy or NetworkQoS that follow from the objects alone. Like the controller, it leaves out
// an object that can only be meant for other plugins' networks.
func (c Cluster) mistakesIn(o ReportedObject) []finding.Finding {
	if o.Kind != "NetworkQoS" {
		return c.mistakesInPolicy(o)
	}
	if o.Invalid == nil || !o.HasNetworkSelectors || !c.hasNetworks() {
		return nil
	}
	return []finding.Finding{o.findingOf(podevent.InvalidNetworkQoS, o.Invalid.Error())}
}

func (c Cluster) mistakesInPolicy(o ReportedObject) (faults []finding.Finding) {
	networks := sets.New[string]()
	var unusable []string
	for _, nad := range o.NADs {
		switch {
		case nad.IsMissing:
			unusable = append(unusable, fmt.Sprintf("%s %s does not exist", nadKind, nad.Name))
		case !c.serves(nad.Config):
		case nad.Config.Conf == nil:
			unusable = append(unusable, fmt.Sprintf("%s %s is rejected: %v", nadKind, nad.Name, nad.Config.Refusal()))
		default:
			networks.Insert(nad.Config.Conf.Name)
		}
	}
	switch limit := policyquery.MaxNetworks(o.Elements); {
	case len(o.NADs) > 0 && len(networks)+len(unusable) == 0:
		return nil
	case o.Invalid != nil:
		faults = append(faults, o.findingOf(podevent.InvalidPolicy, o.Invalid.Error()))
	case len(networks) > limit:
		faults = append(faults, o.findingOf(podevent.InvalidPolicy, fmt.Sprintf("it is so large that it may apply to only %d networks", limit)))
	}
	if len(unusable) > 0 {
		faults = append(faults, o.findingOf(podevent.NetworkUnusable, strings.Join(unusable, "; ")))
	}
	return faults
}

func (o ReportedObject) findingOf(reason, message string) finding.Finding {
	p := evidence.ObjectProblem{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Reason: reason, Message: message}
	if o.Kind == nadKind {
		p.Network = o.Namespace + "/" + o.Name
	}
	return objectrules.OfObject(p)
}
