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
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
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
		for i, fields := range jsonobject.Parse([]byte(list)).Elements {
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

// isDefaultNetwork reports whether an interface is that of the pod's default network. Without the annotation, Multus'
// own configuration (clusterNetwork, or the first of its delegates) or the container runtime's chooses that network.
// The interface's name is then the only sign of it.
func (s Selections) isDefaultNetwork(ifname string) bool {
	if len(s.defaults) == 1 {
		return ifname == cmp.Or(s.defaults[0].Interface, DefaultInterface)
	}
	return ifname == DefaultInterface && !slices.ContainsFunc(s.secondary, func(e Element) bool { return e.Interface == ifname })
}

// routesByDefault reports whether an interface provides the pod's default route without being asked to. The default
// network does, unless Multus would delete that route. It does so if the pod has secondary networks and any element has
// the field default-route, even an empty one (see its TryLoadPodDelegates).
func (s Selections) routesByDefault(ifname string) bool {
	if !s.isDefaultNetwork(ifname) {
		return false
	}
	return len(s.secondary) == 0 || !slices.ContainsFunc(s.Elements(), func(e Element) bool { return e.DefaultRoute != nil })
}

// Candidates returns the elements for which Multus may be attaching an interface. Multus doesn't say from which NAD a
// configuration comes, so the name of the interface is the only sign of that.
//
// The elements of direct name the interface, or have the position that gives it its name: net1, net2 and so on. But Multus
// numbers the interfaces of its defaultNetworks first, which no pod selects and which we can't see. So the call may also be
// for an element at an earlier position, or for no element at all.
func (s Selections) Candidates(ifname string) (direct, earlier []Element) {
	if s.isDefaultNetwork(ifname) {
		return s.defaults, nil
	}
	position, _ := strconv.Atoi(strings.TrimPrefix(ifname, "net")) // It is 0 for a name that Multus has not made.
	for i, e := range s.secondary {
		switch {
		case e.Interface == ifname, e.Interface == "" && i+1 == position:
			direct = append(direct, e)
		case e.Interface == "" && i+1 < position:
			earlier = append(earlier, e)
		}
	}
	return direct, earlier
}

// SuspectNADs checks the netAttachDefName of an ADD, which a copied NAD may have kept from its original.
//
// It returns nothing if the pod selects that NAD for the interface, and an error if it selects another one. If the selection
// leaves the question open, it returns the NADs from which the call may come, with netAttachDefName as the last.
func (s Selections) SuspectNADs(netAttachDefName, ifname string) ([]string, error) {
	direct, earlier := s.Candidates(ifname)
	if slices.ContainsFunc(direct, func(e Element) bool { return e.Namespace+"/"+e.Name == netAttachDefName }) {
		return nil, nil
	}
	namespace, _, _ := strings.Cut(netAttachDefName, "/")
	var suspects []string
	for _, e := range slices.Concat(earlier, direct) {
		nad := cmp.Or(e.Namespace, namespace) + "/" + e.Name
		switch {
		case nad == netAttachDefName:
			continue
		case e.isDefault || e.Interface != "":
			return nil, WrongNADName(netAttachDefName, path.Join(e.Namespace, e.Name))
		case !slices.Contains(suspects, nad):
			suspects = append(suspects, nad)
		}
	}
	return append(suspects, netAttachDefName), nil
}

// WrongNADName returns the error for a selected NAD whose configuration names another one.
func WrongNADName(netAttachDefName, selected string) error {
	return fmt.Errorf("netAttachDefName: Invalid value: %q: must be the name of the NetworkAttachmentDefinition that the pod selects, %s",
		netAttachDefName, selected)
}

// selectionError marks an error as caused by the pod's network selection, without changing its text.
type selectionError struct{ error }

func (e selectionError) Unwrap() error { return e.error }

// Blame marks an error as one that a change to the pod's network selection would correct. The text stays the same.
func Blame(err error) error { return selectionError{err} }

// IsBlamed reports whether Blame has marked an error, or one that it wraps.
func IsBlamed(err error) bool {
	_, ok := errors.AsType[selectionError](err)
	return ok
}
