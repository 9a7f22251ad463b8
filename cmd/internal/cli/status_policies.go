// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

const policyKind = "MultiNetworkPolicy"

// policyReader finds the policies around an invalid one, which allows nothing to the pods that it selects. With a condition for
// each zone, policies are large, so it reads only the namespaces in which the controller warns of an invalid one.
type policyReader struct {
	api         *kube.User
	namespace   string // "" stands for all
	readAt      time.Time
	byNamespace map[string][]listedPolicy
	// unread names the invalid policies of which only the Event could be read.
	unread []string
}

// listedPolicy is a policy with its effect on the pods that it selects.
type listedPolicy struct {
	*policy.Policy
	effect assess.Policy
	// err is nil unless both this program and the controller, which may be of another release, find the policy invalid.
	err error
}

func (r *policyReader) refresh(ctx context.Context) error {
	if time.Since(r.readAt) < healthLasts {
		return nil
	}
	r.readAt = time.Now()
	r.byNamespace = map[string][]listedPolicy{}
	warnings, err := r.api.ObjectWarnings(ctx, r.namespace)
	if err != nil {
		return err
	}
	names := map[string][]string{} // by namespace
	reported := sets.New[types.UID]()
	for _, e := range warnings {
		if e.Reason == podevent.InvalidPolicy {
			names[e.Namespace] = append(names[e.Namespace], e.InvolvedObject.Name)
			reported.Insert(e.InvolvedObject.UID)
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(names)) {
		var policies []listedPolicy
		err := r.api.EachWithConditions(ctx, policyKind, namespace, func(object *unstructured.Unstructured, _ []metav1.Condition) {
			policies = append(policies, listPolicy(object, reported.Has(object.GetUID())))
		})
		if err != nil {
			r.unread = names[namespace]
			return fmt.Errorf("namespace %s has an InvalidPolicy Event: %w", namespace, err)
		}
		r.byNamespace[namespace] = policies
	}
	return nil
}

func listPolicy(object *unstructured.Unstructured, isReported bool) listedPolicy {
	parsed, err := policy.ParsePolicy(object)
	p := listedPolicy{Policy: parsed, effect: assess.Policy{Name: parsed.Namespace + "/" + parsed.Name}}
	if isReported {
		p.err = err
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

// policiesOf returns the fields of assess.Surroundings that are about policies.
func (l *lister) policiesOf(pod *corev1.Pod, a status.Attachment) (selecting []assess.Policy, invalid []assess.ObjectProblem) {
	hasPort := a.MAC != ""
	if l.policies == nil || l.problems.Unread || !hasPort {
		return nil, nil
	}
	if err := l.policies.refresh(l.ctx); err != nil {
		l.miss("policies, so an invalid one may block pods that show no problem: %v", err)
	}
	nad := podnet.NADName(a.Network)
	for _, p := range l.policies.byNamespace[pod.Namespace] {
		if !p.Pods.Matches(pod.Namespace, nil, pod.Labels) || !l.applies(p, nad) {
			continue
		}
		selecting = append(selecting, p.effect)
		if p.err != nil {
			invalid = append(invalid, assess.ObjectProblem{
				Kind: policyKind, Namespace: p.Namespace, Name: p.Name, Reason: podevent.InvalidPolicy, Message: p.err.Error(), Network: nad,
			})
		}
	}
	return selecting, invalid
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
