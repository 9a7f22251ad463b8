//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const ownAnnotation = "ovn-dhcp-ipam/pod-networks"

// TestNoFormHarmsOVNKubernetes applies and deletes each form on a cluster that has OVN-Kubernetes' CRDs.
func TestNoFormHarmsOVNKubernetes(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	admin, err := plane.Kubeconfig("admin", "system:masters")
	if err != nil {
		t.Fatal(err)
	}
	if err := plane.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	kubectl := func(args ...string) string {
		return string(tool(t, "kubectl", append(args, "--kubeconfig", admin)...))
	}
	kubectl("create", "clusterrole", "ovnkube", "--verb=patch", "--resource=pods/status,nodes/status")
	kubectl("create", "clusterrolebinding", "ovnkube", "--clusterrole=ovnkube", "--serviceaccount=network:ovnkube", "--group=system:ovn-nodes", "--group=system:nodes")
	kubectl("create", "rolebinding", "tenant", "--clusterrole=cluster-admin", "--user=tenant")
	create(t, plane.Client, "default", "web", "n1", "")
	crds := kubectl("get", "crds", "-o", "json")

	forms := [][]string{{"-f", "install.yaml"}, {"-k", "overlays/beside-ovn-kubernetes"}, {"-k", "overlays/interconnect"}}
	for _, form := range forms {
		kubectl(append([]string{"apply"}, form...)...)
		checkWriters(t, plane)
	}
	for _, form := range forms {
		kubectl(append([]string{"delete", "--wait=false", "--ignore-not-found", "-l", "!ovn-dhcp-ipam/keep"}, form...)...)
	}
	if kubectl("get", "crds", "-o", "json") != crds {
		t.Error("CRDs were changed or deleted")
	}
	if chart := tool(t, "helm", "template", "chart", "--include-crds"); strings.Contains(string(chart), "kind: CustomResourceDefinition") {
		t.Error("the chart has CRDs")
	}
}

// checkWriters checks that OVN-Kubernetes can write its annotation, and that tenants can write neither that nor ours.
func checkWriters(t *testing.T, plane *kube.ControlPlane) {
	t.Helper()
	recorded, err := os.ReadFile("testdata/annotation-master-no-ipam.json")
	if err != nil {
		t.Fatal(err)
	}
	annotate := func(who *kubernetes.Clientset, subresource, key string) error {
		value := strings.Replace(string(recorded), "shop/lan", "shop/"+rand.Text(), 1)
		ops := fmt.Sprintf(`[{"op": "add", "path": "/metadata/annotations/%s", "value": %q}]`, strings.ReplaceAll(key, "/", "~1"), value)
		return patch(t.Context(), who, "web", subresource, ops)
	}
	tenant := clientOf(t, plane, "tenant")
	for _, key := range []string{annotation, ownAnnotation} {
		poll.Eventually(t, func() error { return refusal(annotate(tenant, "", key), key) })
		for _, who := range []*kubernetes.Clientset{tenant, clientOf(t, plane, "system:node:n1", "system:nodes")} {
			if err := refusal(annotate(who, "status", key), key); err != nil {
				t.Errorf("a tenant or a kubelet, by the status: %v", err)
			}
		}
		// Velero has all rights.
		for _, who := range []*kubernetes.Clientset{tenant, plane.Client} {
			restored := pod("restored", "", "")
			restored.Annotations[key] = `{"shop/lan":{"ipam_mode":"dhcp"}}`
			_, err := who.CoreV1().Pods("default").Create(t.Context(), restored, metav1.CreateOptions{})
			if err := refusal(err, key, "--keep-annotations=false", "Velero"); err != nil {
				t.Errorf("a restored pod: %v", err)
			}
		}
	}
	for name, who := range map[string]*kubernetes.Clientset{
		"a node's certificate":            clientOf(t, plane, "system:ovn-node:n1", "system:ovn-nodes"),
		"an account in another namespace": clientOf(t, plane, "system:serviceaccount:network:ovnkube"),
		"the administrator's kubeconfig":  plane.Client,
	} {
		if err := annotate(who, "status", annotation); err != nil {
			t.Errorf("OVN-Kubernetes with %s: %v", name, err)
		}
	}
}

// refusal returns nil if err is the refusal of an admission policy, with all the texts.
func refusal(err error, texts ...string) error {
	for _, text := range append(texts, "ValidatingAdmissionPolicy") {
		if err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Errorf("got %v, want a refusal with %q", err, text)
		}
	}
	return nil
}

func clientOf(t *testing.T, plane *kube.ControlPlane, user string, groups ...string) *kubernetes.Clientset {
	t.Helper()
	config, err := plane.Config(user, groups...)
	if err != nil {
		t.Fatal(err)
	}
	return kubernetes.NewForConfigOrDie(config)
}
