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
