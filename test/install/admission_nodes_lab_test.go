//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	source "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// testNodeAdmission checks that the daemon of node n1 keeps its addresses and resources published, and can't have its Node deleted.
func testNodeAdmission(t *testing.T, plane *kube.ControlPlane, daemon *kubernetes.Clientset) {
	nodes := plane.Client.CoreV1().Nodes()
	register := func(name string) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{"kept": "yes"}}}
		node.Labels = map[string]string{"kept": "yes"}
		node.Status.Capacity = corev1.ResourceList{"cpu": resource.MustParse("2"), "memory": resource.MustParse("1Gi")}
		if _, err := nodes.Create(t.Context(), node, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	register("n1")
	register("n2")
	allowDeletingNode(t, plane, "n1")
	poll.Eventually(t, func() error { // The API server begins to apply a policy some time after it is made.
		owned := []byte(`{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Node","name":"gone","uid":"1"}]}}`)
		_, err := daemon.CoreV1().Nodes().Patch(t.Context(), "n1", types.MergePatchType, owned, metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "status")
		return refusal(err, "nor owners may be changed")
	})

	setAllResources(t, daemon, "1")
	setAllResources(t, daemon, nil)
	checkLeaseAdmission(t, plane, daemon)

	const value = `[{"mac":"02:00:00:00:00:01"}]`
	var publishing sync.WaitGroup
	defer publishing.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	publishing.Go(func() { source.ForClients(daemon, nil, slog.Default()).PublishNodeAddresses(ctx, "n1", value) })
	isPublished := poll.True("the published addresses", func() bool {
		node, err := nodes.Get(ctx, "n1", metav1.GetOptions{})
		return err == nil && node.Annotations[nodeaddr.Annotation] == value
	})
	poll.Eventually(t, isPublished)
	if err := nodes.Delete(ctx, "n1", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	register("n1")
	poll.Eventually(t, isPublished)
}

// checkLeaseAdmission checks that the daemon of n1 can write its own Lease, and has no power over the controllers' or another node's.
func checkLeaseAdmission(t *testing.T, plane *kube.ControlPlane, daemon *kubernetes.Clientset) {
	ctx := t.Context()
	reports := noderesource.Reports{}
	for vlan := range noderesource.MaxResources {
		reports[corev1.ResourceName(fmt.Sprint(noderesource.Prefix, "physnet.", vlan))] = noderesource.Report{Proof: 1}
	}
	own := reports.Lease(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", UID: "1"}})
	poll.Eventually(t, poll.True("the policy for Leases", func() bool {
		_, err := daemon.CoordinationV1().Leases(namespace).Create(ctx, &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: "other"}},
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return strings.Contains(fmt.Sprint(err), "of its own node")
	}))
	client := source.ForClients(daemon, nil, slog.Default())
	api := client.NodeResources(namespace)
	checkRejected := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want a rejection that says %q", err, want)
		}
	}
	for _, name := range []string{noderesource.LeasePrefix + "n2", installation.Election} {
		other := own.DeepCopy()
		other.Name = name
		checkRejected(api.PutLease(ctx, name, other), "of its own node")
		_, err := plane.Client.CoordinationV1().Leases(namespace).Create(ctx, other, metav1.CreateOptions{})
		must(t, err)
		checkRejected(api.PutLease(ctx, name, other), "of its own node")
		checkRejected(api.PutLease(ctx, name, nil), "of its own node")
	}
	checkRejected(client.NodeResources("default").PutLease(ctx, own.Name, own), "cannot patch")
	changed := own.DeepCopy()
	changed.Finalizers = []string{"example.com/stay"}
	checkRejected(api.PutLease(ctx, own.Name, changed), "no finalizer")
	for range 2 { // The first round creates the Lease, and the second one changes it.
		for _, label := range []string{adopted.Key, storedlease.Key, "ovn-dhcp-ipam/conditions"} {
			changed = own.DeepCopy()
			changed.Labels[label] = "true"
			checkRejected(api.PutLease(ctx, own.Name, changed), "the labels of the controllers")
		}
		changed = own.DeepCopy()
		changed.OwnerReferences = nil
		checkRejected(api.PutLease(ctx, own.Name, changed), "that Node as an owner")
		must(t, api.PutLease(ctx, own.Name, own))
	}
	must(t, api.PutLease(ctx, own.Name, nil))
}

// setAllResources writes or removes the most resources that a node can have, which must fit into the policy's budget.
func setAllResources(t *testing.T, daemon *kubernetes.Clientset, value any) {
	resources := map[corev1.ResourceName]any{}
	labels := map[string]any{noderesource.AsksLabel("n2"): value}
	for vlan := range noderesource.MaxResources {
		name := corev1.ResourceName(fmt.Sprint(noderesource.Prefix, "physnet.", vlan))
		resources[name] = value
		labels[noderesource.AnsweredLabel(name)] = value
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"labels": labels, "annotations": map[string]any{noderesource.Annotation: value}},
		"status":   map[string]any{"capacity": resources, "allocatable": resources},
	})
	must(t, err)
	must(t, source.ForClients(daemon, nil, slog.Default()).NodeResources(namespace).PatchNodeStatus(t.Context(), "n1", patch))
}

// allowDeletingNode gives the node daemon the right to delete a Node. Without that right, the admission plugin
// OwnerReferencesPermissionEnforcement, which most clusters don't enable, rejects a new owner before our policy sees it.
func allowDeletingNode(t *testing.T, plane *kube.ControlPlane, node string) {
	name := metav1.ObjectMeta{Name: "delete-" + node}
	_, err := plane.Client.RbacV1().ClusterRoles().Create(t.Context(), &rbacv1.ClusterRole{
		ObjectMeta: name,
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"nodes", "nodes/status"}, ResourceNames: []string{node}, Verbs: []string{"delete"}}},
	}, metav1.CreateOptions{})
	must(t, err)
	_, err = plane.Client.RbacV1().ClusterRoleBindings().Create(t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: name,
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: name.Name},
		Subjects:   []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: namespace, Name: "ovn-dhcp-ipam-node"}},
	}, metav1.CreateOptions{})
	must(t, err)
}
