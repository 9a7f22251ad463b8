//go:build cluster && (kubevirt || ovnkubernetes)

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "testing"

// A scenario is a subtest that needs the user's own KubeVirt or OVN-Kubernetes.
type scenario struct {
	name string
	run  func(*testing.T)
}

// runScenarios runs scenarios one by one. The first one that runs calls install, so that a pattern that matches none
// fails early. addLogs arranges for the output of a scenario that fails.
func runScenarios(t *testing.T, addLogs, install func(*testing.T), scenarios []scenario) {
	t.Helper()
	ready := false
	for _, s := range scenarios {
		passed := t.Run(s.name, func(t *testing.T) {
			addLogs(t)
			if !ready {
				install(t)
				ready = true
			}
			s.run(t)
		})
		if !passed && !ready {
			t.Fatal("the installation has failed, so no scenario can run")
		}
	}
	if !ready {
		t.Fatal("the pattern matches no scenario")
	}
}
