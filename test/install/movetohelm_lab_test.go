//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestMoveToHelmAsWritten runs the manual's commands on each overlay. No object may be replaced, and no pod template may change.
// Afterwards the manual's upgrade and removal with Helm must work. TestMoveToHelm in test/cluster has running pods.
func TestMoveToHelmAsWritten(t *testing.T) {
	testenv.Declare(t, testenv.System)
	t.Parallel()
	page, err := os.ReadFile("../../docs/operations/upgrade.md")
	must(t, err)
	upgradeSteps, moveSteps, _ := strings.Cut(string(page), "\n## Move from the manifests to Helm\n")
	upgrade, _, _ := strings.Cut(chosenCommands(t, upgradeSteps, nil), "\n")
	compare, takeOver, _ := strings.Cut(chosenCommands(t, moveSteps, nil), "\n")
	uninstall, deleteNamespace := removalCommands(t, []string{"with Helm"})

	s := newAdminShell(t)
	writeValues := func(values string) {
		const image = "image: {repository: registry.test/ipam, tag: v1}\n"
		must(t, os.WriteFile(filepath.Join(s.bin, "my-values.yaml"), []byte(image+values), 0o600))
	}
	const objects = `kubectl get -k bin/install -o jsonpath='{range .items[*]}{.kind} {.metadata.name} {.metadata.uid} {.spec.template}{"\n"}{end}'`
	for _, c := range []struct{ overlay, components, values string }{
		{"in-place", "vfio", "vfio: {enabled: true}"},
		{"beside-ovn-kubernetes", "shared-annotation", ""},
		{"interconnect", "services", "services: {enabled: true}"},
		{"dhcp", "", ""},
	} {
		t.Log("overlay", c.overlay)
		s.kustomize("OVERLAY="+c.overlay, "COMPONENTS="+c.components, "PULL_SECRET=registry")
		s.run("kubectl apply -k bin/install\n" + reserveAddress)
		if c.components == "shared-annotation" { // The chart must find that in the cluster.
			s.run("kubectl -n ovn-dhcp-ipam create configmap ovn-dhcp-ipam-installation --from-literal=annotation-key=" + annotation)
		}
		before := s.run(objects)

		values := "form: " + c.overlay + "\n" + c.values + "\n"
		writeValues(values)
		if out, err := s.try(compare); err == nil || !strings.Contains(out, "imagePullSecrets") {
			t.Errorf("the comparison doesn't show the forgotten pull secret: %v\n%s", err, out)
		}
		writeValues(values + "imagePullSecrets: [{name: registry}]")
		s.run(compare)
		s.run(takeOver)
		if after := s.run(objects); after != before {
			t.Errorf("the objects were\n%s\nand are\n%s", before, after)
		}

		s.run(upgrade)
		if images := s.run("kubectl -n ovn-dhcp-ipam get daemonsets,deployments -o jsonpath='{..image}'"); strings.Contains(images, ":v1") {
			t.Errorf("after %s the images are %s", upgrade, images)
		}
		s.run(uninstall)
		s.checkReservationStays()
		s.awaitNamespaceUnguarded()
		s.run(deleteNamespace)
		s.awaitNothingLeft()
	}
}
