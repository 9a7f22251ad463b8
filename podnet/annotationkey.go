// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OwnAnnotation takes the place of Annotation beside OVN-Kubernetes, whose webhook lets nobody else write
// Annotation, and whose own writes drop the fields that it doesn't know. Both have the same format.
const OwnAnnotation = "ovn-dhcp-ipam/pod-networks"

// AnnotationKey is the annotation in which an installation keeps its entries: Annotation or OwnAnnotation.
// The zero value stands for Annotation.
type AnnotationKey string

// AnnotationKeyOf returns the annotation that has a pod's entries. It is for readers that don't know the
// installation's key. Whoever programs a network must use that key instead, and ignore the other.
func AnnotationKeyOf(pod metav1.Object) AnnotationKey {
	if pod.GetAnnotations()[OwnAnnotation] != "" {
		return OwnAnnotation
	}
	return Annotation
}

// String returns the key.
func (k AnnotationKey) String() string {
	return cmp.Or(string(k), Annotation)
}

// Validate refuses other keys than the two that the admission policy reserves: a pod's owner could write them.
func (k AnnotationKey) Validate() error {
	if k.String() != Annotation && k != OwnAnnotation {
		return fmt.Errorf("%q is not %s or %s", string(k), Annotation, OwnAnnotation)
	}
	return nil
}

// Value returns a pod's annotation; "" if it is not set.
func (k AnnotationKey) Value(pod metav1.Object) string {
	return pod.GetAnnotations()[k.String()]
}

// Networks parses a pod's annotation.
func (k AnnotationKey) Networks(pod metav1.Object) (Networks, error) {
	return k.Parse(k.Value(pod))
}

// Entry returns the entry of a NAD key in a pod's annotation; ok is false if there is none.
func (k AnnotationKey) Entry(pod metav1.Object, nadKey string) (entry Entry, ok bool, err error) {
	return k.EntryIn(k.Value(pod), nadKey)
}
