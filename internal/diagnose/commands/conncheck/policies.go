// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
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
		return r.keepsPortsBeside(nad, own)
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
