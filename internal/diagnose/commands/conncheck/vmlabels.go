// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
