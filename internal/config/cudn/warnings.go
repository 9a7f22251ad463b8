// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cudn

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// annotationDomain is the prefix of our annotations.
const annotationDomain = "ovn-dhcp-ipam"

// remediesOnNAD lists the annotations of a network, each with what does the same for a NAD.
var remediesOnNAD = map[string]string{
	AnnotationAnswer:            "set ipam.answer in spec.config",
	AnnotationBorrowVF:          "set ipam.borrowVF in spec.config",
	AnnotationGuestClientID:     "set ipam.guestClientID in spec.config",
	AnnotationIPv4:              "set ipam.ipv4 in spec.config",
	AnnotationIPv6:              "set ipam.ipv6 in spec.config",
	AnnotationLearn:             "set learn in spec.config",
	AnnotationRelease:           "set ipam.release in spec.config",
	AnnotationStartWithoutLease: "set ipam.startWithoutLease in spec.config",
	staticrange.Annotation:      "a cluster administrator grants static ranges with a NetworkGrant (docs/guides/static-addresses.md)",
}

// Warnings names the annotations of a network that look like ours but have no meaning, and the void items of its static ranges.
func Warnings(network *v1.ClusterUserDefinedNetwork) []string {
	warnings := unknownAnnotations(network.Annotations)
	items, _ := staticrange.ParseAnnotation(network.Annotations[staticrange.Annotation]) // an item has the error too
	for _, it := range staticrange.Merge(items).Void {
		warnings = append(warnings, "an invalid item grants nothing: "+it.Mistake().Error())
	}
	return warnings
}

func unknownAnnotations(annotations map[string]string) (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		switch meant := meantAnnotation(key); {
		case meant == key:
		case meant != "":
			warnings = append(warnings, fmt.Sprintf("unknown annotation %s is ignored (did you mean %s?)", key, meant))
		case strings.HasPrefix(key, annotationDomain+"/"):
			warnings = append(warnings, "unknown annotation "+key+" is ignored")
		}
	}
	return warnings
}

// LabelledNADWarnings takes the place of Warnings for a NAD that OVN-Kubernetes has generated for us. It returns nil for any other.
func LabelledNADWarnings(nad metav1.Object) []string {
	if nad.GetLabels()[ServeLabel] != "true" || metav1.GetControllerOf(nad) == nil {
		return nil
	}
	warnings := unknownAnnotations(nad.GetAnnotations())
	if _, ok := nad.GetAnnotations()[staticrange.Annotation]; ok {
		warnings = append(warnings, fmt.Sprintf("annotation %s has no effect beside OVN-Kubernetes: %s", staticrange.Annotation, remediesOnNAD[staticrange.Annotation]))
	}
	return warnings
}

// NADWarnings names the annotations of a NAD that only a ClusterUserDefinedNetwork can have. A NAD that is made of one has
// copies of its annotations, and gets no warning.
func NADWarnings(nad metav1.Object) (warnings []string) {
	if owner := metav1.GetControllerOf(nad); owner != nil && owner.Kind == Kind {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(nad.GetAnnotations())) {
		if meant := meantAnnotation(key); meant != "" {
			warnings = append(warnings, fmt.Sprintf("annotation %s has no effect on a NetworkAttachmentDefinition: %s", key, remediesOnNAD[meant]))
		}
	}
	return warnings
}

// meantAnnotation returns the annotation of a network that a key is or resembles, or "".
func meantAnnotation(key string) string {
	domain, name, hasDomain := strings.Cut(key, "/")
	if !hasDomain {
		name = key
	}
	var names []string
	for _, known := range slices.Sorted(maps.Keys(remediesOnNAD)) {
		names = append(names, strings.TrimPrefix(known, annotationDomain+"/"))
	}
	meant, ok := spelling.Nearest(name, names)
	if !ok {
		return ""
	}
	_, isNearOurs := spelling.Nearest(domain, []string{annotationDomain})
	isDistinctive := strings.Contains(meant, "-") // Other programs have annotations such as "release" too.
	if isNearOurs || strings.HasPrefix(domain, "ovn-dhcp") || isDistinctive && (!hasDomain || domain == ReservedPrefix) {
		return annotationDomain + "/" + meant
	}
	return ""
}
