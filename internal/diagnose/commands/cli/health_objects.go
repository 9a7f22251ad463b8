// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// reportedObject reads an object with the controller's parser. Of a policy's NADs, it sets only the names.
func reportedObject(object *unstructured.Unstructured, conditions []metav1.Condition) healthrules.ReportedObject {
	o := healthrules.ReportedObject{
		Kind: object.GetKind(), Namespace: object.GetNamespace(), Name: object.GetName(), Generation: object.GetGeneration(), Conditions: conditions,
	}
	switch o.Kind {
	case policyKind:
		parsed, err := policy.ParsePolicy(object)
		o.Invalid = err
		o.Elements = parsed.Elements()
		for _, name := range parsed.NADs {
			o.NADs = append(o.NADs, healthrules.NamedNAD{Name: name})
		}
	case "NetworkQoS":
		_, o.Invalid = policy.ParseQoS(object)
		selectors, _, _ := unstructured.NestedSlice(object.Object, "spec", "networkSelectors")
		o.HasNetworkSelectors = len(selectors) > 0
	case cudn.Kind:
		items, _ := staticrange.ParseAnnotation(object.GetAnnotations()[staticrange.Annotation]) // An item has the error too.
		o.Invalid = staticrange.Mistakes(items)
	}
	return o
}

// readNADsOfPolicies completes the NADs that the policies name.
func (c *healthCollector) readNADsOfPolicies(l *lister) {
	for _, o := range c.facts.Objects {
		for i, nad := range o.NADs {
			o.NADs[i] = c.namedNAD(l, nad.Name)
		}
	}
}

// namedNAD asks the API server only for a NAD that the list doesn't cover.
func (c *healthCollector) namedNAD(l *lister, name string) healthrules.NamedNAD {
	config, isListed := c.facts.NADs[name]
	if isListed || c.hasListedNADs && (c.namespace == "" || strings.HasPrefix(name, c.namespace+"/")) {
		return healthrules.NamedNAD{Name: name, Config: config, IsMissing: !isListed}
	}
	nad := l.nad(name)
	if apierrors.IsNotFound(nad.err) {
		return healthrules.NamedNAD{Name: name, IsMissing: true}
	}
	return healthrules.NamedNAD{Name: name, Config: nad.Config, Unread: nad.err}
}
