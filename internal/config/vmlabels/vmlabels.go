// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package vmlabels has the rule by which the pod of a virtual machine (VM) counts as having labels of its VirtualMachine.
// The controller's source and the commands both apply it, so that their selectors agree.
package vmlabels

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// Flag is the name of the controller's flag that has the Prefixes.
const Flag = "vm-label-prefixes"

// Prefixes are the beginnings of the label keys for which a VirtualMachine's labels replace those of its pods.
type Prefixes []string

// Parse reads a list that is separated by commas. The empty text is an empty list.
func Parse(list string) (Prefixes, error) {
	if list == "" {
		return nil, nil
	}
	var prefixes Prefixes
	for prefix := range strings.SplitSeq(list, ",") {
		prefixes = append(prefixes, strings.TrimSpace(prefix))
	}
	return prefixes, cmp.Or(limit.Check("the list", len(prefixes), "prefixes", limit.LabelPrefixes), prefixes.validate())
}

// validate returns an error that names the first invalid prefix.
func (p Prefixes) validate() error {
	for _, prefix := range p {
		shortestKey := prefix
		if strings.TrimRight(prefix, "/-_.") != prefix {
			shortestKey += "x"
		}
		if !strings.Contains(prefix, "/") || len(validation.IsQualifiedName(shortestKey)) > 0 {
			return fmt.Errorf("prefix %q: must be the beginning of a label key, with its domain in lower case and the slash, and without wildcards or spaces, such as security.example.com/", prefix)
		}
		if !CanCover(prefix) {
			return fmt.Errorf("prefix %q: must not cover KubeVirt's own labels, by which the controller recognizes a VM's pods", prefix)
		}
	}
	return nil
}

// CanCover reports whether any valid prefix covers a label key.
func CanCover(key string) bool {
	return strings.Contains(key, "/") && !isInDomain(key, "kubevirt.io")
}

// isInDomain reports whether a label key begins with a domain or with one of its subdomains.
func isInDomain(key, domain string) bool { return strings.Contains("."+key, "."+domain+"/") }

// Cover reports whether a label key has one of the prefixes.
func (p Prefixes) Cover(key string) bool {
	return slices.ContainsFunc(p, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// Merge returns a new map with the pod's labels that have none of the prefixes, and the VirtualMachine's that have one.
func (p Prefixes) Merge(ofPod, ofVM map[string]string) map[string]string {
	merged := map[string]string{}
	for key, value := range ofPod {
		if !p.Cover(key) {
			merged[key] = value
		}
	}
	for key, value := range ofVM {
		if p.Cover(key) {
			merged[key] = value
		}
	}
	return merged
}

// View has the labels by which the controller's selectors see a pod, as far as a command can find them out.
type View struct {
	Labels map[string]string
	// IsUnknown reports whether the controller may see something else for a key. It is nil if all labels are known.
	IsUnknown func(key string) bool
	// Unread says why labels are unknown.
	Unread error

	readVM ReadVM
}

// ReadVM returns the labels of a VirtualMachine. The map is nil only if there is no such object, or after an error.
type ReadVM func() (map[string]string, error)

// NewView returns the view of a VM's pod. record is that in the pod's entries, or nil. prefixesErr says why the controller's
// prefixes could not be read. readVM is called only when its result matters, but may be called several times.
//
// Most tenants may read neither the prefixes nor the VirtualMachine, and most clusters have no prefixes. The pod's own labels
// then count, because it would have a record otherwise.
func NewView(ofPod map[string]string, record *Record, prefixes Prefixes, prefixesErr error, readVM ReadVM) View {
	view := View{Labels: ofPod, readVM: readVM}
	if prefixesErr != nil && record != nil {
		prefixes, prefixesErr = record.Prefixes, nil
	}
	if prefixesErr == nil && len(prefixes) == 0 {
		return view
	}
	ofVM, vmErr := readVM()
	switch {
	case ofVM == nil && record != nil:
		view.Labels = prefixes.Merge(ofPod, record.Labels)
		return view
	case vmErr != nil && prefixesErr != nil:
		view.IsUnknown = func(key string) bool {
			_, podHasKey := ofPod[key]
			return CanCover(key) && !podHasKey && !isInDomain(key, "kubernetes.io")
		}
	case vmErr != nil:
		view.IsUnknown = prefixes.Cover
	case ofVM == nil:
		return view
	case prefixesErr != nil:
		view.IsUnknown = func(key string) bool {
			podValue, podHasKey := ofPod[key]
			vmValue, vmHasKey := ofVM[key]
			isUsualInTemplate := !vmHasKey && isInDomain(key, "kubernetes.io")
			return CanCover(key) && (podHasKey != vmHasKey || podValue != vmValue) && !isUsualInTemplate
		}
	default:
		view.Labels = prefixes.Merge(ofPod, ofVM)
	}
	view.Unread = cmp.Or(vmErr, prefixesErr)
	return view
}

// OfVM returns all labels of the pod's VirtualMachine, also those that don't count. It returns nil if they can't be read.
func (v View) OfVM() map[string]string {
	if v.readVM == nil {
		return nil
	}
	labels, _ := v.readVM()
	return labels
}
