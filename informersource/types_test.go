// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource

import (
	"errors"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// These types have the JSON of those in ovnkube-controller's informers, and are in no scheme.

type NetworkAttachmentDefinition struct {
	metav1.TypeMeta
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Config string `json:"config"`
	} `json:"spec"`
}

type MultiNetworkPolicy struct {
	metav1.TypeMeta
	metav1.ObjectMeta `json:"metadata"`
	Spec              networkingv1.NetworkPolicySpec `json:"spec"`
	Broken            unencodable                    `json:"broken,omitempty"`
}

type unencodable bool

func (unencodable) MarshalJSON() ([]byte, error) { return nil, errors.New("no JSON") }

type NetworkQoS struct {
	metav1.TypeMeta
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		NetworkSelectors []any                `json:"networkSelectors,omitempty"`
		PodSelector      metav1.LabelSelector `json:"podSelector"`
		Priority         int                  `json:"priority"`
		Egress           []qosRule            `json:"egress"`
	} `json:"spec"`
}

type qosRule struct {
	DSCP       int `json:"dscp"`
	Classifier struct {
		To    []networkingv1.NetworkPolicyPeer `json:"to"`
		Ports []*struct {
			Protocol string `json:"protocol"`
			Port     *int32 `json:"port"`
		} `json:"ports"`
	} `json:"classifier"`
	Bandwidth struct {
		Rate  uint32 `json:"rate"`
		Burst uint32 `json:"burst"`
	} `json:"bandwidth"`
}

// Shallow copies do, since the tests replace objects and never change them.

func (n NetworkAttachmentDefinition) DeepCopyObject() runtime.Object { return &n }
func (p MultiNetworkPolicy) DeepCopyObject() runtime.Object          { return &p }
func (q NetworkQoS) DeepCopyObject() runtime.Object                  { return &q }
