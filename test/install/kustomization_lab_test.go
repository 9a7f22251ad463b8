//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// makeKustomization runs that target with variables.
func makeKustomization(bin string, variables ...string) ([]byte, error) {
	args := append([]string{"-C", "../..", "kustomization", "BIN=" + bin}, variables...)
	return exec.Command("make", args...).CombinedOutput()
}

// TestKustomizationMatchesChart gives both the user's image, a pull secret and all components but minimal and those for the annotation, which have their own tests.
func TestKustomizationMatchesChart(t *testing.T) {
	t.Parallel()
	const repository = "registry.test:5000/net/ipam"
	tag := "1.10@sha256:" + strings.Repeat("a", 64)
	image := repository + ":" + tag
	for _, overlay := range overlayNames {
		variables := []string{"PULL_SECRET=registry", "IMAGE=" + image, "OVERLAY=" + overlay}
		flags := "--set imagePullSecrets[0].name=registry,image.repository=" + repository + ",image.tag=" + tag + ",overlay=" + overlay
		if overlay != "dhcp" {
			variables = append(variables, "COMPONENTS=network-status no-dra no-kubevirt no-scheduling metrics-certificate non-root-sockets services vfio vm-labels")
			flags += ",nonRootSockets=true,vfio.enabled=true,services.enabled=true,vmLabelPrefixes={vsphere.forklift.konveyor.io/}" +
				",rights.dra=false,rights.kubevirt=false,rights.scheduling=false,metricsCertificate=ovn-dhcp-ipam-metrics-tls"
		}
		bin := t.TempDir()
		if out, err := makeKustomization(bin, variables...); err != nil {
			t.Fatalf("%s: %v\n%s", variables, err, out)
		}
		got := objects(t, tool(t, "kubectl", "kustomize", filepath.Join(bin, "install")))
		delete(got, "Namespace /"+namespace) // which Helm makes itself
		if diff := cmp.Diff(render(t, "chart", flags), got); diff != "" {
			t.Errorf("%s (-chart +kustomization):\n%s", overlay, diff)
		}
		for key, object := range got {
			secret := field(t, object, "..imagePullSecrets[*].name")
			for name := range strings.FieldsSeq(field(t, object, "..image")) {
				if name != image || secret != "registry" {
					t.Errorf("%s: %s pulls %q with secret %q", overlay, key, name, secret)
				}
			}
		}
	}
}

func TestBadKustomizationIsRefused(t *testing.T) {
	const image = "IMAGE=registry.test/ipam:v1 "
	for variables, want := range map[string]string{
		"IMAGE=registry.test:5000/ipam OVERLAY=dhcp": `IMAGE "registry.test:5000/ipam" is not`,
		image: `OVERLAY "" is not one of: beside-ovn-kubernetes`,
		image + "OVERLAY=in-place COMPONENTS=sriov": `COMPONENTS "sriov" is not one of: metrics-certificate minimal network-status`,
		image + "OVERLAY=dhcp COMPONENTS=vfio":      "needs the node daemon",
		image + "OVERLAY=dhcp PULL_SECRET=a,b":      `PULL_SECRET "a,b"`,
	} {
		out, err := makeKustomization(t.TempDir(), strings.Fields(variables)...)
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want an error with %q:\n%s", variables, err, want, out)
		}
	}
}
