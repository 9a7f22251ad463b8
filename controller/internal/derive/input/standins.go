// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// An object that causes a panic is replaced by a stand-in, which is what the State would hold if the object were invalid.
// So the rules for bad input apply, which keep existing rows, also after a restart. A stand-in is built from as little of
// the object as possible, so that it doesn't run into the same bug.

// StandInPod returns a pod whose annotation can't be read. It keeps its labels, so policies go on selecting it.
func StandInPod(from *corev1.Pod, bug error) *Pod {
	p := podWithoutAttachments(from)
	p.Annotation = bug.Error() // so that it differs from any version that can be read
	return p
}

// StandInNAD returns an invalid NAD of ours. last is the version that was stored before, or nil.
func StandInNAD(from *unstructured.Unstructured, last *NAD, bug error) *NAD {
	n := &NAD{Source: from, Name: from.GetNamespace() + "/" + from.GetName(), created: from.GetCreationTimestamp().Time, Ours: true, Err: bug}
	n.config = bug.Error() // so that it differs from any version that can be read
	if last != nil {
		n.Declared = last.Declared
	}
	return n
}
