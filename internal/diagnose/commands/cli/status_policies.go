// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/conncheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const policyKind = "MultiNetworkPolicy"

// policyReader finds the policies around an invalid one, which allows nothing to the pods that it selects. It keeps only those
// of the namespaces that have an invalid one.
type policyReader struct {
	api             *kubeuser.User
	namespace       string // "" stands for all
	daemonNamespace string // as in statusOptions
	readAt          time.Time
	byNamespace     map[string][]listedPolicy
	// labels returns the labels by which the policies see a pod. It is as old as they are.
	labels func(*corev1.Pod) vmlabels.View
	// isUnread says that the last reading has failed.
	isUnread bool
}

// listedPolicy is a policy with its effect on the pods that it selects.
type listedPolicy struct {
	*policy.Policy
	effect evidence.Policy
	// err is the parser's error, unless the conditions show that the controller has not rejected the latest spec. It may be of
	// another release, or not have seen that spec yet.
	err           error
	hasConditions bool
}

func (p listedPolicy) isInvalid() bool { return p.err != nil }

func (r *policyReader) refresh(ctx context.Context) error {
	if time.Since(r.readAt) < healthLasts {
		return nil
	}
	return r.read(ctx, func(*unstructured.Unstructured, []metav1.Condition) {})
}

// read lists the policies now, and also passes each to see.
func (r *policyReader) read(ctx context.Context, see func(*unstructured.Unstructured, []metav1.Condition)) error {
	r.byNamespace = map[string][]listedPolicy{}
	r.labels = selectorLabels(ctx, r.api, r.daemonNamespace)
	err := r.api.EachWithConditions(ctx, policyKind, r.namespace, func(object *unstructured.Unstructured, conditions []metav1.Condition) {
		see(object, conditions)
		r.byNamespace[object.GetNamespace()] = append(r.byNamespace[object.GetNamespace()], listPolicy(object))
	})
	r.readAt = time.Now()
	r.isUnread = err != nil
	// A part of the list may lack the policy that allows a pod's traffic.
	maps.DeleteFunc(r.byNamespace, func(_ string, policies []listedPolicy) bool {
		return r.isUnread || !slices.ContainsFunc(policies, listedPolicy.isInvalid)
	})
	return err
}

func listPolicy(object *unstructured.Unstructured) listedPolicy {
	parsed, err := policy.ParsePolicy(object)
	p := listedPolicy{Policy: parsed, effect: evidence.Policy{Name: parsed.Namespace + "/" + parsed.Name}}
	if err != nil {
		conditions := kubestatus.PolicyConditionsFor(object, "")
		p.hasConditions = len(conditions) > 0
		isRejected := slices.ContainsFunc(conditions, func(c metav1.Condition) bool {
			return c.Status == metav1.ConditionFalse && c.ObservedGeneration == object.GetGeneration()
		})
		if isRejected || !p.hasConditions {
			p.err = err
		}
	}
	for _, d := range policy.Directions() {
		if !parsed.Isolates(d) {
			continue
		}
		p.effect.Isolates = append(p.effect.Isolates, string(d))
		if rules, _, _ := unstructured.NestedSlice(object.Object, "spec", strings.ToLower(string(d))); len(rules) > 0 && p.err == nil {
			p.effect.Allows = append(p.effect.Allows, string(d))
		}
	}
	return p
}

// addPolicies fills in those fields of related that are about policies.
func (l *lister) addPolicies(related *assess.RelatedObjects, pod *corev1.Pod, a status.Attachment) {
	hasPort := a.MAC != ""
	if l.policies == nil || !hasPort {
		return
	}
	if err := l.policies.refresh(l.ctx); err != nil {
		l.miss("policies, so an invalid one may block pods that show no problem: %v", err)
	}
	nad := podnet.NADName(a.Network)
	for _, p := range l.policies.byNamespace[pod.Namespace] {
		if !l.selectsPod(p, pod) || !l.applies(p, nad) {
			continue
		}
		related.Policies = append(related.Policies, p.effect)
		if !p.isInvalid() {
			continue
		}
		problem := evidence.ObjectProblem{
			Kind: policyKind, Namespace: p.Namespace, Name: p.Name, Reason: podevent.InvalidPolicy, Message: p.err.Error(), Network: nad,
		}
		if p.hasConditions {
			related.InvalidPolicies = append(related.InvalidPolicies, problem)
		} else {
			related.UnreportedPolicies = append(related.UnreportedPolicies, problem)
		}
	}
}

// selectsPod reports whether a policy selects a pod. If that is not known, only a valid policy counts, as in applies.
func (l *lister) selectsPod(p listedPolicy, pod *corev1.Pod) bool {
	// Most selectors have no key that a VirtualMachine could change, and then none has to be read.
	match := conncheck.Selects(p.Policy, pod, vmlabels.View{Labels: pod.Labels, IsUnknown: vmlabels.CanCover})
	if match != policyquery.Maybe {
		return match == policyquery.Yes
	}
	labels := l.policies.labels(pod)
	match = conncheck.Selects(p.Policy, pod, labels)
	if match == policyquery.Maybe && p.isInvalid() {
		l.miss("labels of VMs, so an invalid policy may block a VM that shows no problem: %v", labels.Unread)
		return false
	}
	return match != policyquery.No
}

// applies reports whether a policy names a NAD of the same network. If the NADs don't show that, only a valid policy
// counts, so that no outage is claimed without proof.
func (l *lister) applies(p listedPolicy, nad string) bool {
	return slices.Contains(p.NADs, nad) || slices.ContainsFunc(p.NADs, func(other string) bool {
		own := l.nad(nad).Conf
		named := l.nad(other).Conf
		if own == nil || named == nil {
			return p.err == nil
		}
		return own.Link() == named.Link()
	})
}
