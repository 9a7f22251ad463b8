// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package hostname decides which host name a node sends to the DHCP server for a workload.
package hostname

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// maxLength is the length of the longest DNS label, to which the kubelet also cuts host names.
const maxLength = validation.DNS1123LabelMaxLength

// Of returns the DHCP host name of a pod, or of the virtual machine vm in it. Servers register that name in one DNS
// zone for all namespaces, so a name that Kubernetes has given to a pod outside the namespace default includes the
// namespace. With keepPlain, the result is always that of Plain.
func Of(pod *corev1.Pod, vm string, keepPlain bool) string {
	isInDefault := pod.Namespace == "" || pod.Namespace == corev1.NamespaceDefault
	if keepPlain || vm != "" || isInDefault || isChosen(pod) {
		return Plain(pod, vm)
	}
	return withNamespace(cmp.Or(pod.Spec.Hostname, pod.Name), pod.Namespace)
}

// Plain returns a pod's host name as the kubelet sets it. For a virtual machine it returns the one that KubeVirt sets:
// spec.hostname, else the VM's name up to the first dot, or "" if that is no valid host name.
func Plain(pod *corev1.Pod, vm string) string {
	name := cmp.Or(pod.Spec.Hostname, pod.Name)
	if vm != "" && pod.Spec.Hostname == "" {
		name, _, _ = strings.Cut(vm, ".")
	}
	name = shorten(name, maxLength)
	if vm != "" && len(validation.IsDNS1123Label(strings.ToLower(name))) > 0 {
		return ""
	}
	return name
}

// isChosen reports whether the pod's owner has set its host name. A StatefulSet sets spec.hostname to the pod's name, and
// an indexed Job sets it to the Job's name and the index.
func isChosen(pod *corev1.Pod) bool {
	_, isOfIndexedJob := pod.Annotations[batchv1.JobCompletionIndexAnnotation]
	return pod.Spec.Hostname != "" && pod.Spec.Hostname != pod.Name && !isOfIndexedJob
}

// withNamespace returns one DNS label for a name in a namespace. That is NAME-NAMESPACE if it fits, and if its last
// hyphen shows where the namespace begins. Otherwise the label ends with two hyphens and a hash. The two forms never
// give the same label, because no name ends with a hyphen.
func withNamespace(name, namespace string) string {
	joined := name + "-" + namespace
	if len(joined) <= maxLength && !strings.Contains(namespace, "-") && !strings.Contains(name, ".") {
		return joined
	}
	hash := sha256.Sum256([]byte(namespace + "/" + name))
	suffix := fmt.Sprintf("--%x", hash[:4])
	return shorten(strings.ReplaceAll(joined, ".", "-"), maxLength-len(suffix)) + suffix
}

// shorten cuts a name to a length, so that it still ends with a letter or digit.
func shorten(name string, length int) string {
	return strings.TrimRight(name[:min(len(name), length)], "-.")
}
