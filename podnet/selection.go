// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonerr"
)

// SelectionAnnotation is the pod annotation in which a pod selects its networks. The
// Network Plumbing Working Group defines it.
const SelectionAnnotation = "k8s.v1.cni.cncf.io/networks"

// Selection is one network selection element of a pod.
type Selection struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	Interface string `json:"interface,omitempty"`
	MAC       string `json:"mac,omitempty"`
	// DefaultRoute, if not empty, makes this attachment's gateway the pod's default route.
	DefaultRoute []string `json:"default-route,omitempty"`
	// NADKey is "namespace/name", or "namespace/name/n" for the n-th further
	// attachment of the NAD in the pod.
	NADKey string `json:"-"`
}

// element is a Selection as Multus reads it, which still accepts the former name of the field interface.
type element struct {
	Selection
	InterfaceRequest any `json:"interfaceRequest"`
}

// ParseSelections parses the value of a pod's SelectionAnnotation: a JSON list, or a
// comma-separated list of [namespace/]name[@interface]. Elements without a namespace get the pod's.
func ParseSelections(value, podNamespace string) ([]Selection, error) {
	value = strings.TrimSpace(value)
	if value == "" {
		return nil, nil
	}
	isJSON := strings.HasPrefix(value, "[")
	if !isJSON && strings.ContainsAny(value, `[{":`) { // The error doesn't quote it, since it may have another plugin's secrets.
		return nil, fmt.Errorf("annotation %s is neither a list of names nor a JSON list in [ ]", SelectionAnnotation)
	}
	const field = "annotation " + SelectionAnnotation
	var selections []Selection
	if isJSON {
		if err := limit.CheckJSON(field, value, limit.JSONValues); err != nil {
			return nil, err
		}
		var elements []element
		if err := json.Unmarshal([]byte(value), &elements); err != nil {
			return nil, fmt.Errorf("annotation %s is not a JSON list of network selection elements: %w", SelectionAnnotation, jsonerr.Explain([]byte(value), err))
		}
		if err := limit.Check(field, len(elements), "networks", limit.Selections); err != nil {
			return nil, err
		}
		for _, e := range elements {
			former, _ := e.InterfaceRequest.(string)
			e.Interface = cmp.Or(e.Interface, former)
			selections = append(selections, e.Selection)
		}
	} else {
		if err := limit.Check(field, strings.Count(value, ",")+1, "networks", limit.Selections); err != nil {
			return nil, err
		}
		for item := range strings.SplitSeq(value, ",") {
			path, ifname, _ := strings.Cut(item, "@")
			namespace, name, ok := strings.Cut(path, "/")
			if !ok {
				namespace, name = "", path
			}
			selections = append(selections, Selection{Namespace: strings.TrimSpace(namespace), Name: strings.TrimSpace(name), Interface: strings.TrimSpace(ifname)})
		}
	}
	times := map[string]int{}
	for i := range selections {
		s := &selections[i]
		if s.Name == "" || strings.Contains(s.Name, "/") {
			return nil, fmt.Errorf("annotation %s: element %d: field name: invalid value %q", SelectionAnnotation, i, s.Name)
		}
		s.Namespace = cmp.Or(s.Namespace, podNamespace)
		nad := s.Namespace + "/" + s.Name
		s.NADKey = NADKey(nad, times[nad])
		times[nad]++
	}
	return selections, nil
}

// Request is what a pod asks for in one attachment.
type Request struct {
	NADKey string // see Selection
	// MAC is nil unless the pod asks for one.
	MAC net.HardwareAddr
	// DefaultRoute says that this attachment's gateway is to be the pod's default route.
	DefaultRoute bool
}

// FindRequest returns the request for the attachment of NAD nadName ("namespace/name")
// with interface ifname. It is from the element that names the interface, or else from
// the one whose position gives the interface that name (net1, net2, …). A pod that
// doesn't select this NAD asks for nothing in particular. That is so without
// Kubernetes, and for a default network.
//
// Multus counts the defaultNetworks of its own configuration first, and we can't see how many it has. So an element at an
// earlier position also fits, if it is the only one. If a pod has several, the call for the last of them returns an error,
// so the pod never starts with its requests mixed up.
func FindRequest(selections []Selection, nadName, ifname string) (Request, error) {
	selected := false
	position := positionOf(ifname)
	var earlier, lastEarlier int
	for i := range selections {
		s := &selections[i]
		if s.Namespace+"/"+s.Name != nadName {
			continue
		}
		if s.Interface == "" && i+1 == position || s.Interface != "" && s.Interface == ifname {
			return s.request()
		}
		if s.Interface == "" && i+1 < position {
			earlier++
			lastEarlier = i
		}
		selected = true
	}
	switch {
	case !selected:
		return Request{NADKey: nadName}, nil
	case earlier == 0:
		return Request{}, fmt.Errorf("annotation %s: no element attaches %s as interface %q; %s", SelectionAnnotation, nadName, ifname, defaultNetworksAdvice)
	case earlier > 1:
		return Request{}, fmt.Errorf(`annotation %s: several elements could attach %s as interface %q, because Multus has attached other networks first: set the field "interface" in each of them; %s`,
			SelectionAnnotation, nadName, ifname, defaultNetworksAdvice)
	}
	return selections[lastEarlier].request()
}

// defaultNetworksAdvice is for a pod that selects a NAD which Multus attaches anyway. No element fits that attachment, and
// the field "interface" doesn't help.
const defaultNetworksAdvice = "if the NAD is one of Multus' defaultNetworks, remove it from the annotation, since the pod gets it anyway"

// interfaceAt returns the name that Multus gives to the interface at a position after the default network.
func interfaceAt(position int) string { return "net" + strconv.Itoa(position) }

// positionOf is the inverse of interfaceAt. It returns 0 for any other name.
func positionOf(ifname string) int {
	position, err := strconv.Atoi(strings.TrimPrefix(ifname, "net"))
	if err != nil || interfaceAt(position) != ifname {
		return 0
	}
	return position
}

func (s *Selection) request() (Request, error) {
	r := Request{NADKey: s.NADKey, DefaultRoute: len(s.DefaultRoute) > 0}
	for _, gw := range s.DefaultRoute {
		if _, err := netip.ParseAddr(gw); err != nil {
			return Request{}, fmt.Errorf("annotation %s: %s: field default-route: invalid value %q: %w", SelectionAnnotation, s.NADKey, gw, err)
		}
	}
	if s.MAC == "" {
		return r, nil
	}
	var err error
	if r.MAC, err = ParseMAC(s.MAC); err != nil {
		return Request{}, fmt.Errorf("annotation %s: %s: field mac: %w", SelectionAnnotation, s.NADKey, err)
	}
	return r, nil
}
