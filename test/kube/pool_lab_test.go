//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestPoolLendsControlPlaneWithoutEarlierObjects(t *testing.T) {
	t.Parallel()
	var pool Pool
	ctx := t.Context()
	preparations := 0
	prepare := func(c *ControlPlane) error {
		preparations++
		_, err := c.Client.CoreV1().ConfigMaps("default").Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "prepared"}}, metav1.CreateOptions{})
		return errors.Join(err, c.InstallCRDs(ctx))
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "web", Finalizers: []string{"example.org/keep"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
	}
	for _, name := range []string{"first borrower", "second borrower"} {
		t.Run(name, func(t *testing.T) {
			c := pool.Borrow(t, "setup", prepare)
			if _, err := c.Client.CoreV1().Namespaces().Get(ctx, "tenant", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
				t.Errorf("reading the namespace of an earlier test returns %v, want NotFound", err)
			}
			err := c.CreateIn(ctx, "tenant", func() error {
				_, err := c.Client.CoreV1().Pods("tenant").Create(ctx, pod, metav1.CreateOptions{})
				return err
			})
			if err := errors.Join(err, c.Client.CoreV1().ConfigMaps("default").Delete(ctx, "prepared", metav1.DeleteOptions{})); err != nil {
				t.Fatal(err)
			}
		})
	}
	t.Run("borrower that changes rights", func(t *testing.T) {
		role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "further"}}
		if _, err := pool.Borrow(t, "setup", prepare).Client.RbacV1().ClusterRoles().Create(ctx, role, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	})
	if preparations != 1 || len(pool.idle) != 0 {
		t.Errorf("%d control planes were prepared and %d are kept, want 1 and 0", preparations, len(pool.idle))
	}
}

// TestPoolLendsControlPlaneWithoutEarlierSandboxes has two tests in a row start a pod of the same name through Multus,
// and leave it running.
func TestPoolLendsControlPlaneWithoutEarlierSandboxes(t *testing.T) {
	t.Parallel()
	var pool Pool
	t.Cleanup(func() { ok(t, pool.Close()) })
	var lent []*ControlPlane
	for _, name := range []string{"first borrower", "second borrower"} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			c := pool.Borrow(t, "setup", func(c *ControlPlane) error { return c.InstallCRDs(ctx) })
			lent = append(lent, c)
			l := lab.New(t, lab.Options{})
			node := l.Nodes[0]
			ok(t, c.Connect(ctx, node))
			kubeconfig, err := c.Kubeconfig("multus", "system:masters")
			ok(t, err)
			multus, err := c.NewMultus(node, kubeconfig, t.TempDir())
			ok(t, err)
			netns, err := l.AddNetns("web")
			ok(t, err)
			web := createPod(t, c, pod("default", "web", node.Name, nil))
			_, err = multus.Add(ctx, Sandbox{Pod: web, ContainerID: "web", Netns: netns})
			ok(t, err)
		})
	}
	if len(lent) != 2 || lent[0] != lent[1] {
		t.Error("the borrowers didn't get the same control plane")
	}
}
