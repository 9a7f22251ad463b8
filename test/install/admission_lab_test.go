//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const (
	namespace  = "ovn-dhcp-ipam"
	annotation = "k8s.ovn.org/pod-networks"
	statusKey  = "k8s.v1.cni.cncf.io~1network-status"
	jsonKey    = "k8s.ovn.org~1pod-networks"
)

// TestAdmission checks who may write what to a pod. The daemons authenticate with tokens like
// those that kubelet gives them.
func TestAdmission(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	admin, err := plane.Kubeconfig("admin", "system:masters")
	if err != nil {
		t.Fatal(err)
	}
	tool(t, "kubectl", "--kubeconfig", admin, "apply", "-f", "install.yaml",
		"-f", "components/services/rbac.yaml", "-f", "components/services/admission.yaml")
	t.Run("services", func(t *testing.T) { testServicesAdmission(t, plane) })
	pods := map[string]*corev1.Pod{}
	for _, p := range []struct{ namespace, name, node, account string }{
		{"default", "near", "n1", ""}, {"default", "far", "n2", ""},
		{namespace, "daemon", "n1", "ovn-dhcp-ipam-node"}, {namespace, "controller", "n1", "ovn-dhcp-ipam-controller"},
	} {
		pods[p.name] = create(t, plane.Client, p.namespace, p.name, p.node, p.account)
	}
	node := withToken(t, plane, pods["daemon"])
	controller := withToken(t, plane, pods["controller"])
	t.Run("nodes", func(t *testing.T) { testNodeAdmission(t, plane, node) })

	annotate := func(key, value string) string {
		return fmt.Sprintf(`[{"op": "add", "path": "/metadata/annotations/%s", "value": %q}]`, key, value)
	}
	label := `[{"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}]`
	phase := `[{"op": "add", "path": "/status/phase", "value": "Failed"}]`
	finalizer := `[{"op": "add", "path": "/metadata/finalizers", "value": ["a.example/b"]}]`
	// The API server begins to apply each policy some time after it is made.
	poll.Eventually(t, func() error {
		if err := patch(t.Context(), node, "near", "status", annotate("other", rand.Text())); err == nil || !strings.Contains(err.Error(), "ValidatingAdmissionPolicy") {
			return fmt.Errorf("no policy keeps the node's daemon from writing another annotation: %v", err)
		}
		if err := patch(t.Context(), plane.Client, "far", "status", annotate(jsonKey, rand.Text())); err == nil {
			return fmt.Errorf("nobody keeps the administrator from writing the annotation")
		}
		return nil
	})
	for _, c := range []struct {
		name, pod, subresource, patch string
		who                           *kubernetes.Clientset
		refused                       string // "" if it is allowed
	}{
		{"node's daemon, its pod", "near", "status", annotate(jsonKey, "one"), node, ""},
		{"node's daemon, our own key", "near", "status", annotate("ovn-dhcp-ipam~1pod-networks", "one"), node, ""},
		{"node's daemon, another node's pod", "far", "status", annotate(jsonKey, "one"), node, "another node"},
		{"node's daemon, another annotation", "near", "status", annotate("other", "one"), node, "only k8s.ovn.org/pod-networks"},
		{"node's daemon, network-status", "near", "status", annotate(statusKey, "[]"), node, "only k8s.ovn.org/pod-networks"},
		{"node's daemon, annotation removed", "near", "status", `[{"op": "remove", "path": "/metadata/annotations/kept"}]`, node, "only k8s.ovn.org/pod-networks"},
		{"node's daemon, label", "near", "status", label, node, "labels"},
		{"node's daemon, phase", "near", "status", phase, node, "status"},
		{"node's daemon, finalizer", "near", "status", finalizer, node, "finalizers"},
		{"controller, any pod", "far", "status", annotate(jsonKey, "two"), controller, ""},
		{"controller, label", "far", "status", label, controller, "labels"},
		{"user, the annotation", "near", "", annotate(jsonKey, "three"), plane.Client, "alone"},
		{"user, the annotation by the status", "near", "status", annotate(jsonKey, "three"), plane.Client, "alone"},
		{"user, the annotation removed", "near", "", `[{"op": "remove", "path": "/metadata/annotations/` + jsonKey + `"}]`, plane.Client, "alone"},
		{"user, another annotation", "near", "", annotate("other", "one"), plane.Client, ""},
		{"user, label", "near", "", label, plane.Client, ""},
	} {
		err := patch(t.Context(), c.who, c.pod, c.subresource, c.patch)
		switch {
		case c.refused == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case c.refused != "" && (err == nil || !strings.Contains(err.Error(), "ValidatingAdmissionPolicy") || !strings.Contains(err.Error(), c.refused)):
			t.Errorf("%s: %v, want a refusal that says %q", c.name, err, c.refused)
		}
	}

	claims := pod("claims", "", "")
	claims.Annotations[annotation] = "{}"
	if _, err := plane.Client.CoreV1().Pods("default").Create(t.Context(), claims, metav1.CreateOptions{}); err == nil || !strings.Contains(err.Error(), "alone") {
		t.Errorf("a user makes a pod with the annotation: %v", err)
	}
	create(t, plane.Client, "default", "unbound", "", "")
	binding := &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: "unbound", Annotations: map[string]string{annotation: "{}"}}, Target: corev1.ObjectReference{Kind: "Node", Name: "n1"}}
	if err := plane.Client.CoreV1().Pods("default").Bind(t.Context(), binding, metav1.CreateOptions{}); err == nil || !strings.Contains(err.Error(), "alone") {
		t.Errorf("a scheduler binds a pod with the annotation: %v", err)
	}
	binding.Annotations = nil
	if err := plane.Client.CoreV1().Pods("default").Bind(t.Context(), binding, metav1.CreateOptions{}); err != nil {
		t.Errorf("a scheduler binds a pod: %v", err)
	}
	// These subresources change only what they are for, and have to ignore the rest of the pod.
	for _, subresource := range []string{"ephemeralcontainers", "resize"} {
		before := annotationOf(t, plane.Client, "near")
		err := patch(t.Context(), plane.Client, "near", subresource, annotate(jsonKey, subresource))
		if after := annotationOf(t, plane.Client, "near"); after != before {
			t.Errorf("a user writes the annotation by pods/%s: it was %q and is %q, %v", subresource, before, after, err)
		}
	}

	// The option updateNetworkStatus lets only the node daemon write that annotation, and only on its node.
	optional := filepath.Join(t.TempDir(), "admission.yaml")
	rendered := tool(t, "helm", "template", "chart", "--namespace", namespace, "--show-only", "templates/admission.yaml", "--set", "form=in-place,updateNetworkStatus=true")
	if err := os.WriteFile(optional, rendered, 0o644); err != nil {
		t.Fatal(err)
	}
	tool(t, "kubectl", "--kubeconfig", admin, "apply", "-f", optional)
	poll.Eventually(t, func() error { return patch(t.Context(), node, "near", "status", annotate(statusKey, "[]")) })
	for name, err := range map[string]error{
		"the controller writes network-status":                 patch(t.Context(), controller, "near", "status", annotate(statusKey, "[{}]")),
		"the node daemon writes another node's network-status": patch(t.Context(), node, "far", "status", annotate(statusKey, "[{}]")),
		"the node daemon writes another annotation":            patch(t.Context(), node, "near", "status", annotate("other", "two")),
	} {
		if err == nil || !strings.Contains(err.Error(), "ValidatingAdmissionPolicy") {
			t.Errorf("%s: %v, want a rejection by the policy", name, err)
		}
	}

	// If each node has its own controller, the controller may only write to that node's pods.
	tool(t, "kubectl", "--kubeconfig", admin, "apply", "-k", "overlays/interconnect")
	poll.Eventually(t, func() error {
		if err := patch(t.Context(), controller, "far", "status", annotate(jsonKey, rand.Text())); err == nil || !strings.Contains(err.Error(), "another node") {
			return fmt.Errorf("a zone's controller writes to a pod of another node: %v", err)
		}
		return nil
	})
	if err := patch(t.Context(), controller, "near", "status", annotate(jsonKey, "four")); err != nil {
		t.Errorf("a zone's controller, its node's pod: %v", err)
	}
	config := rest.CopyConfig(plane.Admin)
	config.Impersonate = rest.ImpersonationConfig{UserName: "system:ovn-node:n1", Groups: []string{"system:ovn-nodes", "system:masters"}}
	ovnKubernetes, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, func() error { return patch(t.Context(), ovnKubernetes, "near", "status", annotate(jsonKey, "five")) })
}

func annotationOf(t *testing.T, client *kubernetes.Clientset, pod string) string {
	t.Helper()
	p, err := client.CoreV1().Pods("default").Get(t.Context(), pod, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return p.Annotations[annotation]
}

func pod(name, node, account string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{"kept": "yes"}},
		Spec: corev1.PodSpec{
			NodeName: node, ServiceAccountName: account,
			Containers: []corev1.Container{{Name: "c", Image: "none"}},
		},
	}
}

func create(t *testing.T, client *kubernetes.Clientset, namespace, name, node, account string) *corev1.Pod {
	t.Helper()
	p, err := client.CoreV1().Pods(namespace).Create(t.Context(), pod(name, node, account), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// withToken returns a client that authenticates with a token of a pod's service account.
func withToken(t *testing.T, plane *kube.ControlPlane, p *corev1.Pod) *kubernetes.Clientset {
	t.Helper()
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: p.Name, UID: p.UID},
	}}
	request, err := plane.Client.CoreV1().ServiceAccounts(p.Namespace).CreateToken(t.Context(), p.Spec.ServiceAccountName, request, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	config := rest.AnonymousClientConfig(plane.Admin)
	config.BearerToken = request.Status.Token
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func patch(ctx context.Context, client *kubernetes.Clientset, pod, subresource, patch string) error {
	var subresources []string
	if subresource != "" {
		subresources = append(subresources, subresource)
	}
	_, err := client.CoreV1().Pods("default").Patch(ctx, pod, types.JSONPatchType, []byte(patch), metav1.PatchOptions{}, subresources...)
	return err
}
