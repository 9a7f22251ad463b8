// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// policySpec is the spec of a MultiNetworkPolicy, which has the same fields as that of a NetworkPolicy.
type policySpec = networkingv1.NetworkPolicySpec

// qosSpec is the spec of a NetworkQoS. Unlike in OVN-Kubernetes' types, numbers are pointers, so that an unset one
// differs from 0.
type qosSpec struct {
	NetworkSelectors []networkSelectorSpec `json:"networkSelectors,omitempty"`
	PodSelector      metav1.LabelSelector  `json:"podSelector"`
	Priority         *int64                `json:"priority,omitempty"`
	Egress           []qosRuleSpec         `json:"egress,omitempty"`
}

type qosRuleSpec struct {
	DSCP       *int64                                `json:"dscp,omitempty"`
	Classifier *networkingv1.NetworkPolicyEgressRule `json:"classifier,omitempty"`
	Bandwidth  *bandwidthSpec                        `json:"bandwidth,omitempty"`
}

type bandwidthSpec struct {
	Rate  *int64 `json:"rate,omitempty"`
	Burst *int64 `json:"burst,omitempty"`
}

type networkSelectorSpec struct {
	Type            string                 `json:"networkSelectionType"`
	NADs            *byNamespaceAndNetwork `json:"networkAttachmentDefinitionSelector,omitempty"`
	ClusterNetworks *byNetwork             `json:"clusterUserDefinedNetworkSelector,omitempty"`
	// These are not supported. They are decoded so that the error is about Type.
	PrimaryNetworks   *byNamespace           `json:"primaryUserDefinedNetworkSelector,omitempty"`
	SecondaryNetworks *byNamespaceAndNetwork `json:"secondaryUserDefinedNetworkSelector,omitempty"`
}

type byNamespace struct {
	NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
}

type byNetwork struct {
	NetworkSelector metav1.LabelSelector `json:"networkSelector"`
}

type byNamespaceAndNetwork struct {
	NamespaceSelector metav1.LabelSelector `json:"namespaceSelector"`
	NetworkSelector   metav1.LabelSelector `json:"networkSelector"`
}
