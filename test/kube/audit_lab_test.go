//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// noConfigMaps lets a group create ConfigMaps by RBAC, but denies that by an admission policy.
const noConfigMaps = `
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: writer},
  rules: [{apiGroups: [""], resources: [configmaps], verbs: [create, get]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: writer},
  roleRef: {kind: ClusterRole, name: writer}, subjects: [{kind: Group, name: writers}]}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: none}, spec: {
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]},
  validations: [{expression: '!("writers" in request.userInfo.groups)'}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: none},
  spec: {policyName: none, validationActions: [Deny]}}`

// TestRequestsHaveDenials checks that the audit log tells both kinds of denial from another error.
func TestRequestsHaveDenials(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	ctx := t.Context()
	c := New(t, Options{})
	for document := range strings.SplitSeq(noConfigMaps, "\n---\n") {
		var u unstructured.Unstructured
		ok(t, yaml.Unmarshal([]byte(document), &u.Object))
		ok(t, c.Apply(ctx, &u))
	}
	config, err := c.Config("system:serviceaccount:ovn-dhcp-ipam:ovn-dhcp-ipam-node", "writers")
	ok(t, err)
	client, err := kubernetes.NewForConfig(config)
	ok(t, err)
	configMaps := client.CoreV1().ConfigMaps(metav1.NamespaceDefault)
	poll.Eventually(t, func() error {
		// The errors of these requests are read from the audit log.
		_, _ = configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "a"}}, metav1.CreateOptions{})
		_, _ = configMaps.List(ctx, metav1.ListOptions{})
		_, _ = configMaps.Get(ctx, "missing", metav1.GetOptions{})
		requests, err := c.Requests(time.Time{})
		ok(t, err)
		latest := map[string]string{}
		for _, r := range requests {
			latest[r.Verb], _, _ = strings.Cut(r.Denial, ":")
		}
		if got, want := fmt.Sprint(latest), "map[create:status 422 get: list:status 403]"; got != want {
			return fmt.Errorf("the denials are %s, want %s", got, want)
		}
		return nil
	})
}
