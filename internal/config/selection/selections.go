// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package selection reads all fields of a pod's network selection elements, so that none is silently ignored.
//
// Package podnet reads only the fields that identify an attachment. It tolerates mistakes in the others, because these
// must not affect a running pod. The node daemon checks an element during the ADD. It doesn't see the NAD's other
// plugins, so the controller checks the fields that only those can serve: see Delegated.
package selection

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonobject"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// DefaultNetworkAnnotation selects the NAD that Multus attaches in place of the pod network.
	DefaultNetworkAnnotation = "v1.multus-cni.io/default-network"
	// DefaultInterface is the interface of that network, unless its element names another one.
	DefaultInterface = "eth0"
)

// Selections holds the networks that a pod selects in its annotations.
type Selections struct {
	annotations  map[string]string
	podNamespace string
	// defaults are the elements of DefaultNetworkAnnotation. Their namespace may be empty: Multus then takes it from
	// its own configuration, which we can't see.
	defaults []Element
	// secondary are the elements of podnet.SelectionAnnotation. If that is invalid, err says why.
	secondary []Element
	err       error
}

// Parse reads the network selection in a pod's annotations. An invalid annotation has no elements.
func Parse(annotations map[string]string, podNamespace string) Selections {
	s := Selections{annotations: annotations, podNamespace: podNamespace}
	// If the default network's annotation is invalid, Multus reports that and calls no plugin.
	s.defaults, _ = parseElements(annotations[DefaultNetworkAnnotation], "", true)
	s.secondary, s.err = parseElements(annotations[podnet.SelectionAnnotation], podNamespace, false)
	for _, vlan := range trunk.Selections(annotations, podNamespace) {
		s.secondary = append(s.secondary, Element{Selection: vlan})
	}
	return s
}

// parseElements reads one annotation. Elements without a namespace get the given one.
func parseElements(annotation, namespace string, isDefault bool) ([]Element, error) {
	typed, err := podnet.ParseSelections(annotation, namespace)
	if err != nil {
		return nil, err
	}
	elements := make([]Element, len(typed))
	for i, s := range typed {
		elements[i] = Element{Selection: s, isDefault: isDefault}
	}
	if list := strings.TrimSpace(annotation); strings.HasPrefix(list, "[") {
		for i, fields := range jsonobject.ParseList([]byte(list)) {
			elements[i].fields = normalizeKeys(fields)
		}
	}
	return elements, nil
}

// Err returns why the annotation of the secondary networks is invalid, or nil.
func (s Selections) Err() error { return s.err }

// Elements returns all elements: that of the default network first, and then the others.
func (s Selections) Elements() []Element { return slices.Concat(s.defaults, s.secondary) }

// For returns the element that attaches the NAD "namespace/name" as an interface, and what it requests. The element
// is the zero value if the pod doesn't select the NAD, as without Kubernetes.
func (s Selections) For(nad, ifname string) (Element, podnet.Request, error) {
	elements, err := s.elementsForInterface(nad, ifname)
	if err != nil {
		return Element{}, podnet.Request{}, Blame(err)
	}
	typed := make([]podnet.Selection, len(elements))
	for i, e := range elements {
		typed[i] = e.Selection
	}
	request, err := podnet.FindRequest(typed, nad, ifname)
	if err != nil {
		return Element{}, podnet.Request{}, err
	}
	request.DefaultRoute = request.DefaultRoute || s.routesByDefault(ifname)
	i := slices.IndexFunc(elements, func(e Element) bool { return e.NADKey == request.NADKey })
	if i < 0 {
		return Element{}, request, nil
	}
	element := elements[i]
	element.hasDefaultRoute = request.DefaultRoute
	return element, request, nil
}

// elementsForInterface returns the network selection elements that may have requested an interface: that of the default
// network if it has this interface name, and otherwise those of the secondary networks.
func (s Selections) elementsForInterface(nad, ifname string) ([]Element, error) {
	if !s.isDefaultNetwork(ifname) {
		return s.secondary, s.err
	}
	if len(s.defaults) != 1 {
		return nil, s.err
	}
	namespace, _, _ := strings.Cut(nad, "/")
	defaults := s.defaultNetworkElements(namespace)
	defaults[0].Interface = ifname
	return defaults, nil
}

// defaultNetworkElements returns a copy of the default network's elements, assuming a namespace for those that name none.
func (s Selections) defaultNetworkElements(namespace string) []Element {
	defaults := slices.Clone(s.defaults)
	count := map[string]int{}
	for i := range defaults {
		e := &defaults[i]
		e.Namespace = cmp.Or(e.Namespace, namespace)
		nad := e.Namespace + "/" + e.Name
		e.NADKey = podnet.NADKey(nad, count[nad])
		count[nad]++
	}
	return defaults
}
