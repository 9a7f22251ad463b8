// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestPodsOnNetworksOfOtherNamespaces(t *testing.T) {
	const ours = `{"name":"lan","type":"ovn-dhcp","topology":"localnet","physicalNetworkName":"physnet","ipam":{"type":"dhcp"}}`
	c := Cluster{NADs: []NAD{
		{Name: "default/lan", Config: ours}, {Name: "default/sensors", Config: ours, IsGenerated: true}, {Name: "finance/payroll", Config: ours},
		{Name: "finance/bridge", Config: `{"name":"bridge","type":"bridge"}`},
	}}
	for pod, nads := range map[string][]string{
		"interns/a": {"default/lan", "finance/payroll", "finance/payroll/1", "finance/bridge"}, "interns/b": {"finance/payroll"},
		"shop/web": {"default/sensors"}, "finance/db": {"finance/payroll"},
	} {
		namespace, name, _ := strings.Cut(pod, "/")
		entries := `{"` + strings.Join(nads, `":{"mac_address":"02:00:00:00:00:01"},"`) + `":{"mac_address":"02:00:00:00:00:01"}}`
		meta := metav1.ObjectMeta{Namespace: namespace, Name: name, Annotations: map[string]string{podnet.Annotation: entries}}
		c.ForeignAttachments = slices.Concat(c.ForeignAttachments, foreignAttachmentsOf(meta))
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
