//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestOKEPWithMinimalValues repeats the scenarios of the OKEP's goals with the roles, admission policies and flags that Helm
// renders from values-minimal.yaml. A scenario also fails if the API server denies a request of a daemon.
func TestOKEPWithMinimalValues(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	testenv.TakeSlot(t)
	useChart(t, installation.Interconnect, "values-minimal.yaml")
	for _, scenario := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"pod", testPathWithoutObservers},
		{"renewals", TestRenewals},
		{"changed address", TestServerChangesAddress},
		{"VM", TestVM},
		{"migration", TestMigration},
		{"port security", TestGuestHasAnotherAddress},
		{"policy", TestPolicyFollowsAddress},
		{"QoS", TestQoS},
	} {
		// The outer subtest waits for the parallel one. So the scenarios take turns, and share one API server.
		t.Run(scenario.name, func(t *testing.T) { t.Run("minimal", scenario.run) })
	}
	t.Run("examples", func(t *testing.T) {
		useChart(t, installation.InPlace, "values-minimal.yaml") // Only this form makes NADs of the examples' networks.
		t.Run("minimal", TestOKEPExamples)
	})
}
