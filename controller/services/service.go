// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// Annotations of a Service.
const (
	// networkAnnotation names a NetworkAttachmentDefinition: "namespace/name", or a name in the Service's namespace.
	networkAnnotation = "ovn-dhcp-ipam/network"
	// selectorAnnotation selects pods of the Service's namespace, in the syntax of "kubectl get --selector".
	selectorAnnotation = "ovn-dhcp-ipam/selector"
)

// service is a Service with at least one of the annotations. It is immutable.
type service struct {
	*corev1.Service
	// nad is the "namespace/name" of the network. It is "" if that is not known for certain: the Service then keeps those of
	// its addresses that are still their pods'. With invalid annotations, selector selects all pods.
	nad      string
	selector labels.Selector
	err      error
}

// isAnnotated reports whether a Service has an annotation that is meant for us, even a misspelt one.
func isAnnotated(s *corev1.Service) bool {
	for key := range s.Annotations {
		if strings.HasPrefix(key, "ovn-dhcp") {
			return true
		}
	}
	return false
}

// checkKeys returns an error if one of the annotations is missing.
func checkKeys(annotations map[string]string) error {
	for _, key := range []string{networkAnnotation, selectorAnnotation} {
		if _, ok := annotations[key]; !ok {
			return fmt.Errorf("annotation %s is missing: check its spelling", key)
		}
	}
	return nil
}

func parseService(s *corev1.Service) *service {
	if err := checkSpec(s.Spec); err != nil {
		return &service{Service: s, selector: labels.Nothing(), err: err}
	}
	nad, nadErr := parseNetwork(s.Annotations[networkAnnotation], s.Namespace)
	selector, selectorErr := parseSelector(s.Annotations[selectorAnnotation])
	if err := cmp.Or(checkKeys(s.Annotations), nadErr, selectorErr); err != nil {
		return &service{Service: s, selector: labels.Everything(), err: err}
	}
	return &service{Service: s, nad: nad, selector: selector}
}

// checkSpec refuses Services whose endpoints come from elsewhere.
func checkSpec(spec corev1.ServiceSpec) error {
	if len(spec.Selector) > 0 {
		return fmt.Errorf("field spec.selector: %q: delete the Service and create it without this field, or Kubernetes goes on listing the pods' addresses on the cluster's network", labels.Set(spec.Selector))
	}
	if spec.Type == corev1.ServiceTypeExternalName {
		return errors.New(`field spec.type: "ExternalName": such a Service has no endpoints`)
	}
	return nil
}

func parseNetwork(value, ownNamespace string) (string, error) {
	namespace, name, qualified := strings.Cut(value, "/")
	if !qualified {
		namespace, name = ownNamespace, value
	}
	if len(validation.IsDNS1123Label(namespace)) > 0 || len(validation.IsDNS1123Subdomain(name)) > 0 {
		return "", fmt.Errorf("annotation %s: %.320q: must be the name or namespace/name of a NetworkAttachmentDefinition", networkAnnotation, value)
	}
	return namespace + "/" + name, nil
}

func parseSelector(value string) (labels.Selector, error) {
	if err := limit.Check("annotation "+selectorAnnotation, len(value), "bytes", limit.ServiceSelectorBytes); err != nil {
		return nil, err
	}
	selector, err := labels.Parse(value)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %.320q: must be a label selector, such as app=db: %w", selectorAnnotation, value, err)
	}
	if selector.Empty() {
		return nil, fmt.Errorf("annotation %s: %q: must be a label selector, such as app=db", selectorAnnotation, value)
	}
	return selector, nil
}
