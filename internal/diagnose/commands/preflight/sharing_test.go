// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestPodsOnNetworksOfOtherNamespaces(t *testing.T) {
	c := Cluster{NADs: []NAD{{Name: "default/lan"}, {Name: "default/sensors", IsGenerated: true}, {Name: "finance/payroll"}}}
	for pod, nads := range map[string][]string{
		"interns/a": {"default/lan", "finance/payroll", "finance/payroll/1"}, "interns/b": {"finance/payroll"},
		"shop/web": {"default/sensors"}, "finance/db": {"finance/payroll"},
	} {
		namespace, name, _ := strings.Cut(pod, "/")
		attached := AttachedPod{Pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}, Entries: map[string]podnet.Entry{}}
		for _, nadKey := range nads {
			attached.Entries[nadKey] = podnet.Entry{}
		}
		c.AttachedPods = append(c.AttachedPods, attached)
	}
	const flag = "--shared-networks=default,default/sensors,finance/payroll"
	contains(t, Analyze(c, Options{}).Text(), "finance/payroll, which pods of other namespaces use: interns/a and 1 more\n",
		"default/sensors, which pods of other namespaces use: shop/web\n", flag+".", `--set-json 'sharedNetworks=["default","default/sensors","finance/payroll"]'`)

	var installed appsv1.DaemonSet
	installed.Spec.Template.Labels = map[string]string{"app.kubernetes.io/name": nodeDaemonSet}
	installed.Spec.Template.Spec.Containers = []corev1.Container{{Args: []string{"node", flag}}}
	c.DaemonSets = []appsv1.DaemonSet{installed}
	if text := Analyze(c, Options{}).Text(); strings.Contains(text, "shared") {
		t.Errorf("with the printed list, the report still asks for more:\n%s", text)
	}
}
