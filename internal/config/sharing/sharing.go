// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sharing says which NADs the pods of other namespaces may use.
//
// Multus' namespace isolation is off by default, and doesn't cover the annotation v1.multus-cni.io/default-network. So the node
// daemon decides by a list of its own. Multus doesn't tell a plugin who chose an attachment, so its defaultNetworks must be in that list too.
package sharing

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

const (
	// Flag is the node daemon's flag for the List, and ChartValue the chart's value for that flag.
	Flag       = "--shared-networks"
	ChartValue = "sharedNetworks"

	allNamespaces = "*"
)

// List has the shared NADs. An element is a namespace, one NAD as "namespace/name", or "*" for all namespaces. It is nil if the
// administrator has not set it, and empty if nothing is shared.
type List []string

// Parse reads elements that are separated by commas. Its result is not nil.
func Parse(text string) (List, error) {
	list := List{}
	for element := range strings.SplitSeq(text, ",") {
		if element = strings.TrimSpace(element); element != "" {
			list = append(list, element)
		}
	}
	return list, list.Validate()
}

// Validate returns an error for an element that no NAD can match, or for a list that is too long.
func (l List) Validate() error {
	if err := limit.Check("the list", len(l), "elements", limit.Namespaces); err != nil {
		return err
	}
	for _, element := range l {
		namespace, name, isNAD := strings.Cut(element, "/")
		isValid := len(validation.IsDNS1123Label(namespace)) == 0 && (!isNAD || len(validation.IsDNS1123Subdomain(name)) == 0)
		if !isValid && element != allNamespaces {
			return fmt.Errorf("%q must be a namespace, NAMESPACE/NAME of a NetworkAttachmentDefinition, or * for all namespaces", element)
		}
	}
	return nil
}

// OrDefault returns the list in force. Like Multus, it shares the namespace "default" unless the list is set.
func (l List) OrDefault() List {
	if l == nil {
		return List{"default"}
	}
	return l
}

// Verdict says whether a pod may use a NAD.
type Verdict int

const (
	// Refused means that it may not.
	Refused Verdict = iota
	// Allowed means that the NAD is in the pod's namespace, or is shared by its name.
	Allowed
	// AllowedUnlessGenerated means that the NAD's namespace is shared. That doesn't include the NADs of a ClusterUserDefinedNetwork,
	// which serves only the namespaces that it selects.
	AllowedUnlessGenerated
)

// Verdict judges the use of the NAD "namespace/name" by a pod.
func (l List) Verdict(podNamespace, nad string) Verdict {
	namespace, _, _ := strings.Cut(nad, "/")
	switch {
	case namespace == podNamespace, slices.Contains(l, nad):
		return Allowed
	case slices.Contains(l, namespace), slices.Contains(l, allNamespaces):
		return AllowedUnlessGenerated
	}
	return Refused
}

// Allows reports whether the verdict allows a NAD that a ClusterUserDefinedNetwork has generated, or else one that it hasn't.
func (v Verdict) Allows(isGenerated bool) bool {
	return v == Allowed || v == AllowedUnlessGenerated && !isGenerated
}
