// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package examples

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestVMsMigrateAtDrain checks that each example of a VM asks for a migration when its node is drained. By default,
// KubeVirt shuts the guest down.
func TestVMsMigrateAtDrain(t *testing.T) {
	found := 0
	for _, file := range filesWithExamples(t) {
		for _, e := range examplesIn(t, file) {
			for document := range strings.SplitSeq(e.text, "\n---\n") {
				if !strings.Contains(document, "\nkind: VirtualMachine\n") {
					continue
				}
				found++
				var vm struct {
					Spec struct {
						Template struct {
							Spec struct{ EvictionStrategy string }
						}
					}
				}
				if err := yaml.Unmarshal([]byte(document), &vm); err != nil {
					t.Fatalf("%s:%d: %v", file, e.line, err)
				}
				if got := vm.Spec.Template.Spec.EvictionStrategy; got != "LiveMigrate" && got != "LiveMigrateIfPossible" {
					t.Errorf("%s:%d: evictionStrategy is %q, so a drain would restart the VM", strings.TrimPrefix(file, root), e.line, got)
				}
			}
		}
	}
	if found == 0 {
		t.Error("found no example of a VM")
	}
}
