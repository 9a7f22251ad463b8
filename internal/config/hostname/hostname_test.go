// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package hostname

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

func newPod(namespace, name, hostname string) *corev1.Pod {
	pod := &corev1.Pod{}
	pod.Namespace, pod.Name, pod.Spec.Hostname = namespace, name, hostname
	return pod
}

// TestPodNames has whole hashes, because sites put these names into DNS and into reservations.
func TestPodNames(t *testing.T) {
	ofJob := newPod("prod", "worker-0-x7k2p", "worker-0")
	ofJob.Annotations = map[string]string{batchv1.JobCompletionIndexAnnotation: "0"}
	long := strings.Repeat("x", 58)
	for _, test := range []struct {
		pod         *corev1.Pod
		want, plain string
	}{
		{newPod("default", "web", ""), "web", "web"},
		{newPod("prod", "web", ""), "web-prod", "web"},
		{newPod("prod", "postgres-0", "postgres-0"), "postgres-0-prod", "postgres-0"},
		{newPod("prod", "postgres-0", "db"), "db", "db"},
		{ofJob, "worker-0-prod", "worker-0"},
		{newPod("eu", "db-prod", ""), "db-prod-eu", "db-prod"},
		{newPod("prod-eu", "db", ""), "db-prod-eu--72277bc5", "db"},
		{newPod("prod", "web.v1", ""), "web-v1-prod--61cd9d46", "web.v1"},
		{newPod("prod", long, ""), long + "-prod", long},
		{newPod("stage", long, ""), long[:53] + "--a08b6046", long},
	} {
		if got := Of(test.pod, "", false); got != test.want {
			t.Errorf("%s/%s has the name %q, want %q", test.pod.Namespace, test.pod.Name, got, test.want)
		}
		if got := Of(test.pod, "", true); got != test.plain {
			t.Errorf("%s/%s has the plain name %q, want %q", test.pod.Namespace, test.pod.Name, got, test.plain)
		}
	}
}

func TestNamesDiffer(t *testing.T) {
	long := strings.Repeat("x", 52)
	owners := map[string]string{}
	for _, namespace := range []string{"a", "b", "a-b", "b-a", "a--b", "1cbd72dc", long + "a", long + "b"} {
		for _, name := range []string{"a", "a-a", "a-b", "a.b", "a--b", "a-a-b", long + "-a", long + ".a", long + long + "a", long + long + "b"} {
			got := Of(newPod(namespace, name, ""), "", false)
			if other, ok := owners[got]; ok {
				t.Errorf("%s and %s/%s both have the name %s", other, namespace, name, got)
			}
			owners[got] = namespace + "/" + name
			if faults := validation.IsDNS1123Label(got); len(faults) > 0 {
				t.Errorf("%s/%s has the name %q: %v", namespace, name, got, faults)
			}
		}
	}
}

func TestVMNames(t *testing.T) {
	long := strings.Repeat("x", 60)
	for _, test := range []struct{ vm, hostname, want string }{
		{vm: "vm1", hostname: "web", want: "web"},
		{vm: "VM1", want: "VM1"},
		{vm: "db.vm1", want: "db"},
		{vm: long + "-vm1", want: long + "-vm"},
		{vm: long + "---1", want: long},
		{vm: "my vm", want: ""},
		{vm: "ns_vm1", want: ""},
		{vm: ".vm1", want: ""},
	} {
		if got := Of(newPod("prod", "launcher", test.hostname), test.vm, false); got != test.want {
			t.Errorf("%q in a pod with host name %q: %q, want %q", test.vm, test.hostname, got, test.want)
		}
	}
}
