//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"
)

// nodePodSpec returns the node daemon's pod as the chart makes it with vfio.enabled, in JSON.
// test/install checks that the kustomize component makes the same.
func nodePodSpec(t *testing.T) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c",
		`"$(../tools/build.sh helm)/helm" template ../../deploy/chart --set vfio.enabled=true --show-only templates/node.yaml`)
	cmd.Stderr = os.Stderr
	manifest, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	var node appsv1.DaemonSet
	if err := yaml.UnmarshalStrict(manifest, &node); err != nil {
		t.Fatal(err)
	}
	spec, err := json.Marshal(node.Spec.Template.Spec)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}
