// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ReportedObject is a NAD, user-defined network, policy, NetworkQoS or grant, with the controller's reports on it.
type ReportedObject struct {
	Kind, Namespace, Name string
	Generation            int64
	Conditions            []metav1.Condition
	// Events are the controller's warnings that it has not withdrawn.
	Events []Event
}

// ObjectCounts counts the objects of one kind.
type ObjectCounts struct {
	Total  int `json:"total"`
	Broken int `json:"broken"`
	// Unconfirmed counts the others that have no current condition of ours. They may be for another plugin's networks.
	Unconfirmed int `json:"unconfirmed"`
}

const nadKind = "NetworkAttachmentDefinition"

func (h *Health) addObjects(now time.Time, c Cluster) {
	for _, key := range slices.Sorted(maps.Keys(c.NADs)) {
		if config := c.NADs[key]; c.serves(config) && config.Refusal() != nil {
			namespace, name, _ := strings.Cut(key, "/")
			nad := ReportedObject{Kind: nadKind, Namespace: namespace, Name: name}
			h.Findings = append(h.Findings, nad.findingOf(podevent.InvalidNetworkConfig, config.Refusal().Error()))
		}
	}
	for _, o := range c.Objects {
		if o.Kind == nadKind || o.Kind == "ClusterUserDefinedNetwork" {
			h.Findings = append(h.Findings, o.eventFaults(now)...)
			continue
		}
		h.addObjectWithConditions(now, c, o)
	}
}

// addObjectWithConditions goes by the conditions for an object's latest spec. Only without them do Events count, since
// some clusters' CRDs have no status.
func (h *Health) addObjectWithConditions(now time.Time, c Cluster, o ReportedObject) {
	ours := slices.DeleteFunc(slices.Clone(o.Conditions), func(condition metav1.Condition) bool { return !c.isOurs(o.Kind, condition) })
	current := slices.DeleteFunc(slices.Clone(ours), func(condition metav1.Condition) bool { return condition.ObservedGeneration != o.Generation })
	var faults []finding.Finding
	switch {
	case len(current) > 0:
		faults = o.conditionFaults(now, current)
	case len(ours) > 0 || o.Kind == v1alpha1.NetworkGrantKind:
		h.Pending = append(h.Pending, fmt.Sprintf("the controller has not reported on the latest spec of %s %s", o.Kind, path.Join(o.Namespace, o.Name)))
	default:
		faults = o.eventFaults(now)
	}
	counts := h.Objects[o.Kind]
	counts.Total++
	if len(faults) > 0 {
		counts.Broken++
	} else if len(current) == 0 {
		counts.Unconfirmed++
	}
	h.Objects[o.Kind] = counts
	h.Findings = append(h.Findings, faults...)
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

func (o ReportedObject) conditionFaults(now time.Time, conditions []metav1.Condition) []finding.Finding {
	i := slices.IndexFunc(conditions, func(condition metav1.Condition) bool { return condition.Status != metav1.ConditionTrue })
	if i < 0 {
		return nil
	}
	if o.Kind == v1alpha1.NetworkGrantKind {
		return []finding.Finding{o.findingOf(podevent.InvalidGrant, conditions[i].Message)}
	}
	// The condition has the same reason for all problems. An Event has the one that trace and the alerts show.
	reason := conditions[i].Reason
	if faults := o.eventFaults(now); len(faults) == 1 {
		reason = faults[0].Reason
	}
	return []finding.Finding{o.findingOf(reason, strings.TrimPrefix(conditions[i].Message, reason+": "))}
}

// FailureInEvents returns the message of a fault that the object's Events still report, or "".
func (o ReportedObject) FailureInEvents(now time.Time) string {
	faults := o.eventFaults(now)
	if len(faults) == 0 {
		return ""
	}
	return strings.TrimPrefix(faults[0].Observations[0].Text, o.Kind+" "+path.Join(o.Namespace, o.Name)+": ")
}

func (o ReportedObject) eventFaults(now time.Time) (faults []finding.Finding) {
	// The controller repeats an Event within 30 minutes, but can't withdraw one from before its restart.
	const lifetime = 40 * time.Minute
	for _, e := range o.Events {
		f := o.findingOf(e.Reason, e.Message)
		f.Observations[0].Time = e.Time
		if isFault(f) && now.Sub(e.Time) < lifetime {
			faults = append(faults, f)
		}
	}
	return faults
}

func (o ReportedObject) findingOf(reason, message string) finding.Finding {
	p := ObjectProblem{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Reason: reason, Message: message}
	if o.Kind == nadKind {
		p.Network = o.Namespace + "/" + o.Name
	}
	return OfObject(p)
}
