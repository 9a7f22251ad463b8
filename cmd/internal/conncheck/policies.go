// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// parsedPolicy is a MultiNetworkPolicy as the controller reads it.
type parsedPolicy struct {
	*policy.Policy
	invalid error
	object  *unstructured.Unstructured
}

// policyFacts returns how a policy relates to a port of a pod that it selects, except for its rules.
func (r *reader) policyFacts(p parsedPolicy, own *port) assess.PolicyFacts {
	facts := assess.PolicyFacts{Name: p.Namespace + "/" + p.Name, NADs: p.NADs, Invalid: p.invalid}
	facts.OnNetwork = policyquery.If(slices.Contains(p.NADs, own.nad()) || slices.Contains(own.network.retained, p.Name))
	for _, nad := range p.NADs {
		if config, _ := r.nad(nad); config.Ours && config.Conf == nil {
			facts.UnusableNADs = append(facts.UnusableNADs, nad)
		}
		if facts.OnNetwork == policyquery.Yes {
			continue
		}
		match, err := r.namesNetworkOf(nad, own)
		facts.OnNetwork = max(facts.OnNetwork, match)
		facts.NetworkUnread = cmp.Or(facts.NetworkUnread, err)
	}
	conditions := kube.PolicyConditionsFor(p.object, own.pod.Spec.NodeName)
	if len(conditions) == 0 {
		facts.Failure, facts.FailureUnread = r.failureInEvents(p)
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

// failureInEvents returns what the controller's Events say against a policy. Some clusters' CRD has no status.
func (r *reader) failureInEvents(p parsedPolicy) (string, error) {
	warnings, err := r.warnings(p.Namespace)
	reported := assess.ReportedObject{Kind: p.object.GetKind(), Namespace: p.Namespace, Name: p.Name}
	for _, e := range warnings {
		if e.InvolvedObject.UID == p.object.GetUID() {
			reported.Events = append(reported.Events, assess.EventOf(&e))
		}
	}
	return reported.FailureInEvents(time.Now()), err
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
		return r.keepsPortsBeside(nad, own)
	}
	hasName := config.Conf.Name == own.network.name || config.Legacy != nil && config.Legacy.Name == own.network.name
	return policyquery.If(hasName && config.PluginType == own.network.plugin), nil
}

// keepsPortsBeside says whether a missing or invalid NAD still has ports on a port's network and in its zone. The policies
// that name it then apply there. The error explains a Maybe.
func (r *reader) keepsPortsBeside(nad string, own *port) (policyquery.Match, error) {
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
