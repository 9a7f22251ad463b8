//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// TestPrintedListSharesNetworks has an installation with a pod on another namespace's network, and gives Helm the printed value.
func TestPrintedListSharesNetworks(t *testing.T) {
	ctx := t.Context()
	plane := kube.New(t, kube.Options{})
	must(t, plane.InstallCRDs(ctx))
	must(t, plane.Apply(ctx, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": map[string]any{"namespace": "default", "name": "lan"},
		"spec": map[string]any{"config": `{"name":"lan","type":"ovn-dhcp","topology":"localnet","physicalNetworkName":"physnet","ipam":{"type":"dhcp"}}`},
	}}))
	must(t, plane.SeedPods(ctx, []*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{
		Namespace: "interns", Name: "web", Annotations: map[string]string{podnet.Annotation: `{"default/lan":{"mac_address":"02:00:00:00:00:01","ipam_mode":"dhcp","dhcp":{"state":"bound"}}}`},
	}}}))
	admin, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	reportAfter := func(helmFlags string) string {
		t.Helper()
		shell := exec.CommandContext(ctx, "sh", "-c", "helm upgrade --install --reuse-values --create-namespace -n dhcp ovn-dhcp-ipam deploy/chart "+helmFlags)
		shell.Dir = "../../../.."
		shell.Env = append(os.Environ(), "PATH="+kube.ToolPath(t, "helm"), "KUBECONFIG="+admin)
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		options := Options{Namespace: "dhcp"}
		cluster, err := Read(ctx, plane.Admin, options)
		must(t, err)
		return Analyze(cluster, options).Text()
	}
	assertAllShared := func(report string) {
		t.Helper()
		if strings.Contains(report, "shared") {
			t.Errorf("the network is shared, but the report is:\n%s", report)
		}
	}
	assertAllShared(reportAfter("--set form=in-place,image.repository=ipam,image.tag=v1,databases.northbound=tcp:192.0.2.1:6641"))
	report := reportAfter("--set-json 'sharedNetworks=[]'")
	contains(t, report, "default/lan, which pods of other namespaces use: interns/web")
	assertAllShared(reportAfter(regexp.MustCompile(`--set-json 'sharedNetworks=\S+`).FindString(report)))
}
