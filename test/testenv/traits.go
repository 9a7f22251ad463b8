// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Trait says what a test needs, or when it runs. Its value is the name of its constant, which the runner reads in the
// test's source. A test without traits runs in "make test-scenarios" if it has the build tag lab, and otherwise in
// "make test" and "make check".
type Trait string

const (
	// MainJob marks the scenarios of "make test", which runs them on the distribution's OVN and without Kubernetes.
	// "make check" repeats them on the current OVN, and "make test-system" on OVN 25.03 with the race detector.
	MainJob Trait = "MainJob"
	// OlderOVN marks a scenario whose course depends on the version of OVN. "make test-system" repeats it on the
	// distribution's OVN, and "make test-long" on OVN 25.03 with the race detector.
	OlderOVN Trait = "OlderOVN"
	// OVN25 is like OlderOVN for a scenario with a layer2 network, for which the distribution's OVN may be too old. So
	// "make test-system" repeats it on OVN 25.03.
	OVN25 Trait = "OVN25"
	// Interconnect gives a scenario the form interconnect, and moves it from "make test-scenarios" to "make check".
	// Those with several nodes or an API server have that form anyway, unless they name another form.
	Interconnect Trait = "Interconnect"
	// System moves a test to "make test-system", because it needs a cluster, an emulator or the data of earlier releases.
	System Trait = "System"
	// Race moves a scenario to "make test-system", where its daemons have the race detector.
	Race Trait = "Race"
	// SlowWithRace marks a test that only "make test-long" repeats with the race detector. Cheaper tests of its package
	// must start the same goroutines. The tests in files sim_*_test.go, and those that call seed.Count or seed.Each, are
	// treated so without the trait.
	SlowWithRace Trait = "SlowWithRace"
	// Long moves a test out of CI, to "make test-long". A cheaper test with real parts must cover its feature.
	Long Trait = "Long"
	// MoreCases marks a test that has further cases if AllCases says so. "make test-long" repeats it with those.
	MoreCases Trait = "MoreCases"
	// Fabric marks a scenario that "make test-long" repeats on each kind of lab.Fabric.
	Fabric Trait = "Fabric"
	// StartsFirst marks a test that keeps its lab for minutes. It doesn't wait for a slot behind the other tests of its
	// package, since it would then end long after them.
	StartsFirst Trait = "StartsFirst"
)

// declared maps the name of a top-level test to its traits.
var declared sync.Map

// Declare gives a top-level test its traits. The call must be the test's first statement, and name the constants.
func Declare(t testing.TB, traits ...Trait) { declared.Store(t.Name(), traits) }

// Has reports whether a test, or the top-level test of a subtest, has declared a trait.
func Has(t testing.TB, trait Trait) bool {
	topLevel, _, _ := strings.Cut(t.Name(), "/")
	traits, ok := declared.Load(topLevel)
	return ok && slices.Contains(traits.([]Trait), trait)
}

// CasesEnv is the environment variable whose value "all" adds the cases and the seeds that CI leaves out.
const CasesEnv = "TEST_CASES"

// AllCases reports whether a test with the trait MoreCases is to run the cases that CI leaves out.
func AllCases(t testing.TB) bool {
	t.Helper()
	if !Has(t, MoreCases) {
		t.Fatal("The test must declare testenv.MoreCases, or else no target runs its further cases.")
	}
	return os.Getenv(CasesEnv) == "all"
}
