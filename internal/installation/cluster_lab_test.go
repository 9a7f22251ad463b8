//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/deploy/crds"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

func newCluster(t *testing.T, plane *kube.ControlPlane) *Cluster {
	t.Helper()
	namespace, err := plane.Client.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "n-"}}, metav1.CreateOptions{})
	must(t, err)
	c, err := NewCluster(plane.Admin, namespace.Name, slog.New(slog.NewTextHandler(t.Output(), nil)))
	must(t, err)
	return c
}

func TestAnnotationKeyOfInstallation(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	ctx := t.Context()
	// The controllers of several zones and a node daemon start at the same time.
	check := func(what string, c *Cluster, want podnet.AnnotationKey) {
		var daemons sync.WaitGroup
		for range 3 {
			daemons.Go(func() {
				if got, err := c.ChooseAnnotationKey(ctx, ""); got != want || err != nil {
					t.Errorf("%s: controller has %q, %v, want %s", what, got, err, want)
				}
			})
		}
		if got, err := c.AwaitAnnotationKey(ctx); got != want || err != nil {
			t.Errorf("%s: node has %q, %v, want %s", what, got, err, want)
		}
		daemons.Wait()
	}
	elect := func(c *Cluster, labels map[string]string) {
		lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: Election + "-node1", Labels: labels}}
		_, err := plane.Client.CoordinationV1().Leases(c.namespace).Create(ctx, lease, metav1.CreateOptions{})
		must(t, err)
	}
	createPod := func(file string) {
		value, err := os.ReadFile("testdata/" + file)
		must(t, err)
		pod := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{GenerateName: "p-", Annotations: map[string]string{podnet.Annotation: string(value)}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "none"}}},
		}
		_, err = plane.Client.CoreV1().Pods("default").Create(ctx, pod, metav1.CreateOptions{})
		must(t, err)
	}

	createPod("annotation-pr6666.json")
	fresh := newCluster(t, plane)
	check("new, beside OVN-Kubernetes' own DHCP", fresh, podnet.OwnAnnotation)
	elect(fresh, ElectionLabels(podnet.OwnAnnotation))
	must(t, plane.Client.CoreV1().ConfigMaps(fresh.namespace).Delete(ctx, ConfigMap, metav1.DeleteOptions{}))
	check("record lost", fresh, podnet.OwnAnnotation)

	upgraded := newCluster(t, plane)
	elect(upgraded, nil)
	check("upgraded", upgraded, podnet.Annotation)
	_, err := upgraded.ChooseAnnotationKey(ctx, podnet.OwnAnnotation)
	must(t, err)
	check("changed by the flag", upgraded, podnet.OwnAnnotation)

	createPod("annotation-shared.json")
	check("installed again under running pods", newCluster(t, plane), podnet.Annotation)
	check("restarted", fresh, podnet.OwnAnnotation)

	settings, err := fresh.settings(ctx)
	must(t, err)
	must(t, fresh.recordKey(ctx, settings, "typo"))
	if _, err := fresh.AwaitAnnotationKey(ctx); err == nil || !strings.Contains(err.Error(), `annotation-key: "typo"`) {
		t.Errorf("invalid record: %v, want an error with key and value", err)
	}
}

func TestOnlyOurCRDsAreReplaced(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	c := newCluster(t, plane)
	api := plane.Dynamic.Resource(crdResource)
	must(t, c.EnsureCRDs(t.Context()))
	created, err := api.List(t.Context(), metav1.ListOptions{})
	must(t, err)
	if len(created.Items) != 4 {
		t.Fatalf("%d CRDs were created, want 4", len(created.Items))
	}
	otherVersion := func(crd *unstructured.Unstructured) {
		versions, _, _ := unstructured.NestedSlice(crd.Object, "spec", "versions")
		versions[0].(map[string]any)["deprecated"] = true
		must(t, unstructured.SetNestedSlice(crd.Object, versions, "spec", "versions"))
	}
	for _, ours := range created.Items {
		for _, step := range []struct {
			name     string
			change   func(*unstructured.Unstructured)
			replaced bool
		}{
			{"current", func(*unstructured.Unstructured) {}, false},
			{"from an earlier manifest", func(crd *unstructured.Unstructured) { crd.SetAnnotations(nil) }, true},
			{"from an earlier controller", func(crd *unstructured.Unstructured) {
				otherVersion(crd)
				crd.SetAnnotations(map[string]string{digestAnnotation: versionsDigest(crd)})
			}, true},
			{"another's, applied over ours", otherVersion, false},
			{"from a later controller", func(crd *unstructured.Unstructured) {
				crd.SetAnnotations(map[string]string{digestAnnotation: versionsDigest(crd), "ovn-dhcp-ipam/revision": "1000"})
			}, false},
			{"another's", func(crd *unstructured.Unstructured) { crd.SetAnnotations(nil) }, false},
		} {
			before, err := api.Get(t.Context(), ours.GetName(), metav1.GetOptions{})
			must(t, err)
			step.change(before)
			before, err = api.Update(t.Context(), before, metav1.UpdateOptions{FieldManager: "kubectl"})
			must(t, err)
			must(t, c.EnsureCRDs(t.Context()))
			after, err := api.Get(t.Context(), ours.GetName(), metav1.GetOptions{})
			must(t, err)
			if written := after.GetResourceVersion() != before.GetResourceVersion(); written != step.replaced {
				t.Errorf("%s, %s: written = %v, want %v", ours.GetName(), step.name, written, step.replaced)
			}
			if step.replaced && versionsDigest(after) != versionsDigest(&ours) {
				t.Errorf("%s, %s: it is not the current version", ours.GetName(), step.name)
			}
		}
	}
}

// TestCRDWithUnknownCELFunction stands for an API server that is older than the CRD's rules.
func TestCRDWithUnknownCELFunction(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	c := newCluster(t, plane)
	network, err := crds.Files.ReadFile("k8s.ovn.org_clusteruserdefinednetworks.yaml")
	must(t, err)
	install := func(manifest string) (spec string) {
		crd := &unstructured.Unstructured{}
		must(t, yaml.Unmarshal([]byte(manifest), crd))
		must(t, c.ensureCRD(t.Context(), crd))
		stored, err := plane.Dynamic.Resource(crdResource).Get(t.Context(), crd.GetName(), metav1.GetOptions{})
		must(t, err)
		return fmt.Sprint(stored.Object["spec"])
	}
	for otherRule, manifest := range map[string]string{"adoption needs ranges": crds.NetworkGrant, "self == oldSelf": string(network)} {
		if !strings.Contains(install(strings.ReplaceAll(manifest, "isCIDR(", "unknown.isCIDR(")), otherRule) {
			t.Errorf("the CRD has lost the rule %q, which any API server knows", otherRule)
		}
		if !strings.Contains(install(manifest), "isCIDR(") {
			t.Error("the CRD lacks its rules, although the API server knows them")
		}
	}
}
