//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestSparseConditions(t *testing.T) {
	t.Parallel()
	options := site.Options{Kube: kube.New(t, kube.Options{}), ControllerArgs: []string{"--sparse-conditions", "--leader-elect-lease-duration", "5m"}}
	a := startZone(t, "node1", options)
	options.Beside = a.Site
	b := startZone(t, "node2", options)
	a.attachMember("default", "db", 0, map[string]string{"app": "db"})
	other := b.attachMember("default", "other", 0, map[string]string{"app": "web"})
	allowPort := func(port int) {
		a.apply(fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
  metadata: {namespace: default, name: db, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: %d}]}]}}`, port))
	}

	allowPort(8080)
	a.waitForConditions("db", "node1=True@1")
	b.relabel(other, map[string]string{"app": "db"})
	a.waitForConditions("db", "node1=True@1 node2=True@1")

	b.relabel(other, map[string]string{"app": "web"})
	b.eventually(func() string {
		if strings.Contains(b.nbctl("--bare", "--columns=match", "list", "ACL"), "8080") {
			return "the second zone still has the policy's rules"
		}
		return ""
	})
	allowPort(8081)
	a.waitForConditions("db", "node1=True@2")

	allowPort(70000)
	a.waitForConditions("db", "node1=False@3 node2=False@3")
	allowPort(8081)
	a.waitForConditions("db", "node1=True@4")
}

// waitForConditions waits until a policy has exactly these conditions, each written as ZONE=STATUS@GENERATION.
func (w *world) waitForConditions(policy, want string) {
	w.t.Helper()
	resource := kube.ResourceOf(schema.FromAPIVersionAndKind("k8s.cni.cncf.io/v1beta1", "MultiNetworkPolicy"))
	w.eventually(func() string {
		object, err := w.controlPlane.Dynamic.Resource(resource).Namespace("default").Get(w.t.Context(), policy, metav1.GetOptions{})
		w.must(err)
		conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
		var all []string
		for _, item := range conditions {
			c := item.(map[string]any)
			all = append(all, strings.TrimPrefix(fmt.Sprintf("%v=%v@%v", c["type"], c["status"], c["observedGeneration"]), "Ready-In-Zone-"))
		}
		slices.Sort(all)
		if got := strings.Join(all, " "); got != want {
			return fmt.Sprintf("the conditions are %q, want %q", got, want)
		}
		return ""
	})
}
