// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// parsedPolicy is a MultiNetworkPolicy as the controller reads it.
type parsedPolicy struct {
	*policy.Policy
	invalid error
	object  *unstructured.Unstructured
}

// policyFacts returns how a policy relates to a port of a pod that it selects, except for its rules.
func (r *reader) policyFacts(p parsedPolicy, own *port) connrules.PolicyFacts {
	conditions := kubestatus.PolicyConditionsFor(p.object, own.pod.Spec.NodeName)
	facts := connrules.PolicyFacts{Name: p.Namespace + "/" + p.Name, NADs: p.NADs, Invalid: p.invalid, HasNoCondition: len(conditions) == 0}
	facts.OnNetwork = policyquery.If(slices.Contains(p.NADs, own.nad()) || slices.Contains(own.network.retained, p.Name))
	for _, nad := range p.NADs {
		if config, _ := r.nad(nad); config.Ours && config.Conf == nil {
			facts.UnusableNADs = append(facts.UnusableNADs, nad)
		}
		if facts.OnNetwork == policyquery.Yes {
			continue
		}
		match, err := r.namesNetworkOf(nad, own)
		if match == policyquery.Yes && facts.HasNoCondition {
			match, err = r.agreesWith(nad, own)
		}
		facts.OnNetwork = max(facts.OnNetwork, match)
		facts.NetworkUnread = cmp.Or(facts.NetworkUnread, err)
	}
	if facts.HasNoCondition && facts.OnNetwork != policyquery.No {
		facts.Failure = r.limitInReach(p)
	}
	for _, c := range conditions {
		switch {
		case c.ObservedGeneration < p.object.GetGeneration():
			facts.IsPending = true
		case c.Status == metav1.ConditionFalse:
			facts.Failure = c.Message
		}
	}
	return facts
}

// namesNetworkOf says whether another NAD than a port's own stands for its network. The error explains a Maybe.
func (r *reader) namesNetworkOf(nad string, own *port) (policyquery.Match, error) {
	config, err := r.nad(nad)
	switch {
	case err != nil:
		return policyquery.Maybe, err
	case !config.Ours:
		return policyquery.No, nil
	case own.network.unread != nil:
		return policyquery.Maybe, own.network.unread
	case config.Conf == nil:
		return r.stillHasPortsOnNetwork(nad, own)
	}
	hasName := config.Conf.Name == own.network.name || config.Legacy != nil && config.Legacy.Name == own.network.name
	daemonType := own.network.plugin
	if daemonType == plugintype.Beside && !nadconfig.IsPodOfOVNKubernetes(own.pod) {
		daemonType = plugintype.OVNKubernetes
	}
	return policyquery.If(hasName && plugintype.Serves(daemonType, config.PluginType)), nil
}

// agreesWith returns Maybe if a NAD and that of a port define their network differently. The controller rejects one of the
// two, and without a condition only OVN's rows show which.
func (r *reader) agreesWith(nad string, own *port) (policyquery.Match, error) {
	named, _ := r.nad(nad)
	attached, _ := r.nad(own.nad())
	if named.Conf == nil || attached.Conf == nil || netsettings.Of(named.Conf) == netsettings.Of(attached.Conf) {
		return policyquery.Yes, nil
	}
	return policyquery.Maybe, fmt.Errorf("NetworkAttachmentDefinition %s has other settings than %s, and may be rejected", nad, own.nad())
}

// stillHasPortsOnNetwork says whether a missing or invalid NAD still has ports on a port's network and in its zone. The policies
// that name it then apply there. The error explains a Maybe.
func (r *reader) stillHasPortsOnNetwork(nad string, own *port) (policyquery.Match, error) {
	visible := r.visiblePods()
	doubt := visible.err
	for _, pod := range visible.pods {
		for _, other := range r.portsOf(pod, func(p *port) bool { return p.nad() == nad }) {
			switch shares := own.sharesNetwork(other); {
			case shares == policyquery.Yes && pod.Spec.NodeName == own.pod.Spec.NodeName:
				return policyquery.Yes, nil
			case shares != policyquery.No:
				doubt = fmt.Errorf("pod %s/%s on node %s does", pod.Namespace, pod.Name, pod.Spec.NodeName)
			}
		}
	}
	if doubt == nil {
		return policyquery.No, nil
	}
	return policyquery.Maybe, fmt.Errorf("NetworkAttachmentDefinition %s is missing or invalid, and counts only in zones where pods still use it; %w", nad, doubt)
}

// limitInReach says why the controller may have left out some rules of a valid policy, or returns "" if the policy is within all
// limits. It counts every NAD as a network, and pods on any network, so it errs on the side of doubt.
func (r *reader) limitInReach(p parsedPolicy) string {
	if p.invalid != nil {
		return ""
	}
	if limit := policyquery.MaxNetworks(p.Elements()); len(p.NADs) > limit {
		return fmt.Sprintf("it has no condition, and is so large that it may apply to only %d networks", limit)
	}
	compiled := p.Compile(policy.Network{IPv6: true})
	numbers := map[string][]int{} // by template
	var unread error
	for _, named := range compiled.NamedPorts {
		pods, err := r.pods(p.Namespace)
		numbers[named.Group.Name] = numbersOf(named.Port, pods)
		unread = cmp.Or(unread, err)
	}
	for _, set := range compiled.Sets {
		if set.IsTemplate() {
			visible := r.visiblePods()
			numbers[set.Row.Name] = numbersOf(set.Port, visible.pods)
			unread = cmp.Or(unread, visible.err)
		}
	}
	if unread != nil {
		return fmt.Sprintf("it has no condition, and its named ports can't be counted: %v", unread)
	}
	if _, err := compiled.Resolve(func(template string) []int { return numbers[template] }); err != nil {
		return "it has no condition, and the pods may have too many numbers for its named ports"
	}
	return ""
}

// numbersOf returns the numbers that a named port has in some pods.
func numbersOf(port namedport.Key, pods []*corev1.Pod) []int {
	numbers := sets.New[int]()
	for _, pod := range pods {
		if number, ok := namedport.Of(pod).Index().Number(port); ok {
			numbers.Insert(number)
		}
	}
	return sets.List(numbers)
}

// Selects says whether a policy's podSelector selects a pod.
func Selects(p *policy.Policy, pod *corev1.Pod, view vmlabels.View) policyquery.Match {
	return p.Pods.Query(policyquery.Pod{Namespace: pod.Namespace, Labels: view.Labels, IsUnknownLabel: view.IsUnknown})
}

// LabelNotes returns a note for each policy in a pod's namespace that misses the pod's attachment to a NAD, because it selects
// by a label that only the VirtualMachine has, or only the pod. Of the question, only PluginType and Labels count.
func LabelNotes(ctx context.Context, objects Objects, q Question, pod *corev1.Pod, nadKey string) (notes []string) {
	r := newReader(ctx, objects, q)
	if r.labels(pod).OfVM() == nil {
		return nil
	}
	for _, own := range r.portsOf(pod, func(p *port) bool { return p.nad() == podnet.NADName(nadKey) }) {
		for _, missed := range r.missedBy(own, pod.Namespace) {
			notes = append(notes, missed.Note())
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// missedBy returns the policies of a namespace that would select a port, as a subject or a peer, if selectors saw all labels of
// its VirtualMachine, or all of its pod. The result is only a hint, so it leaves out what can't be read.
func (r *reader) missedBy(own *port, namespace string) (missed []connrules.MissedVM) {
	pod := own.pod
	view := r.labels(pod)
	ofVM := view.OfVM()
	if ofVM == nil {
		return nil
	}
	all := labels.Merge(view.Labels, ofVM)
	namespaceLabels, _ := r.namespaceLabels(pod.Namespace)
	policies, _ := r.policies(namespace)
	for _, p := range policies {
		selectors := []*policy.Selector{p.Pods}
		for _, set := range p.Compile(policy.Network{}).Sets {
			selectors = append(selectors, set.Selector)
		}
		needs := func(other map[string]string) int {
			return slices.IndexFunc(selectors, func(s *policy.Selector) bool {
				return s.Matches(pod.Namespace, namespaceLabels, other) && !s.Matches(pod.Namespace, namespaceLabels, view.Labels)
			})
		}
		i := needs(all)
		isOnPod := i < 0
		if isOnPod {
			i = needs(labels.Merge(pod.Labels, view.Labels))
		}
		if i < 0 || r.policyFacts(p, own).OnNetwork == policyquery.No {
			continue
		}
		seen := policyquery.Pod{Namespace: pod.Namespace, NamespaceLabels: namespaceLabels, Labels: view.Labels, IsUnknownLabel: view.IsUnknown}
		missed = append(missed, connrules.MissedVM{
			Policy:   p.Namespace + "/" + p.Name,
			VM:       pod.Namespace + "/" + kube.VMNameOf(pod),
			IsOnPod:  isOnPod,
			MayCount: selectors[i].Query(seen) == policyquery.Maybe,
		})
	}
	return missed
}
