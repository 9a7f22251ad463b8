// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// modules are the folders of the Go modules that have tests. The first is the product's.
var modules = []string{".", "./test/embed", "./deploy/image"}

// e2e is the package of the scenarios.
const e2e = "./test/e2e"

// A suite is the tests of one make target.
type suite struct {
	target   string
	modules  []string
	hasTools bool // the target installs the programs of test/tools
	inCI     bool // .ci/run calls the target
	passes   []pass
}

// A pass runs some of a suite's tests in one configuration. A test may be in several passes.
type pass struct {
	name string // also the folder of its logs
	unit bool   // it is built without the tag lab, and several packages share a job
	race bool
	env  []string
	// includes selects the tests. The others are optional, and select further tests: inPackage those that run if PKG names
	// their package, and onRequest those that run if RUN matches them.
	includes, inPackage, onRequest func(test) bool
}

// The settings of passes.
const (
	currentOVN = "LAB_OVN=26.03"
	ovn25      = "LAB_OVN=25.03"
	systemOVN  = "LAB_OVN=system"
	withZones  = testenv.InterconnectEnv + "=auto"
	allCases   = testenv.CasesEnv + "=all"
)

var unitPass = pass{name: "unit", unit: true, includes: test.isUnitTest}

// systemPasses are those of "make test-system". Their jobs start in this order, and the first ones take longest.
var systemPasses = []pass{
	{
		name:     "system",
		env:      []string{currentOVN, withZones},
		includes: func(t test) bool { return t.has(testenv.System) && !t.has(testenv.Long) },
	},
	{
		name:     "distribution-ovn",
		env:      []string{systemOVN},
		includes: func(t test) bool { return t.has(testenv.OlderOVN) && !t.has(testenv.MainJob, testenv.Long) },
	},
	{
		name:      "race-scenarios",
		race:      true,
		env:       []string{currentOVN, withZones},
		includes:  func(t test) bool { return t.has(testenv.Race) && !t.has(testenv.Long) },
		onRequest: func(t test) bool { return t.pkg.folder == e2e && !t.has(testenv.System) },
	},
	{
		// The scenarios with the trait OlderOVN run on an older and on a newer version, so they leave this one to "make test-long".
		name:     "race-ovn-25.03",
		race:     true,
		env:      []string{ovn25, withZones},
		includes: func(t test) bool { return t.has(testenv.MainJob, testenv.OVN25) && !t.has(testenv.Long) },
	},
	{
		// "make test-scenarios" runs these packages' labs on the current OVN.
		name:     "race-packages",
		race:     true,
		env:      []string{systemOVN},
		includes: func(t test) bool { return t.isOfConcurrentCode() && !t.isSlowWithRace() && !t.has(testenv.Long) },
	},
}

// ciPasses returns the passes of "make check", "make test-scenarios" and "make test-system", except for the unit tests.
// The ordinary scenarios share one pass, and so their commands and control planes. It is the last one, because its many
// short tests can keep the processors busy until the end.
func ciPasses() []pass {
	passes := slices.Clone(systemPasses)
	for i := range passes {
		passes[i].onRequest = nil // RUN repeats a test only as CI has run it.
	}
	return append(passes, pass{name: "lab", env: []string{currentOVN, withZones}, includes: test.isOrdinaryLab})
}

var suites = []suite{
	{target: "test", modules: modules[:1], inCI: true, passes: []pass{
		unitPass,
		{
			name:      "main-job",
			env:       []string{systemOVN},
			includes:  func(t test) bool { return t.has(testenv.MainJob) },
			onRequest: func(t test) bool { return t.pkg.folder == e2e && !t.has(testenv.System) },
		},
	}},
	{target: "check", modules: modules, hasTools: true, passes: []pass{
		unitPass,
		{
			name:      "lab",
			env:       []string{currentOVN, withZones},
			includes:  func(t test) bool { return t.isOrdinaryLab() && t.isCoreScenario() },
			inPackage: test.isOrdinaryLab,
			onRequest: func(t test) bool { return !t.isUnitTest() && !t.has(testenv.System) },
		},
	}},
	{target: "test-scenarios", modules: modules, hasTools: true, passes: []pass{
		{
			name:     "lab",
			env:      []string{currentOVN, withZones},
			includes: func(t test) bool { return t.isOrdinaryLab() && !t.isCoreScenario() },
		},
	}},
	{target: "test-system", modules: modules, hasTools: true, passes: systemPasses},
	{target: "test-ci", modules: modules, hasTools: true, inCI: true, passes: ciPasses()},
	{target: "test-unit", modules: modules[:1], passes: []pass{unitPass}},
	{target: "test-long", modules: modules, hasTools: true, passes: []pass{
		{name: "unit", unit: true, env: []string{allCases}, includes: test.isUnitTest},
		{
			name:     "long",
			env:      []string{currentOVN, withZones, allCases},
			includes: func(t test) bool { return t.has(testenv.Long, testenv.MoreCases) || t.generated && !t.isUnitTest() },
		},
		{
			name:     "ovn-25.03",
			env:      []string{ovn25, withZones},
			includes: func(t test) bool { return t.has(testenv.Long) && t.has(testenv.OlderOVN, testenv.OVN25) },
		},
		{
			name:     "distribution-ovn",
			env:      []string{systemOVN},
			includes: func(t test) bool { return t.has(testenv.Long) && t.has(testenv.OlderOVN) },
		},
		{
			name: "race-ovn-25.03",
			race: true,
			env:  []string{ovn25, withZones},
			includes: func(t test) bool {
				return t.has(testenv.OlderOVN) && !t.has(testenv.MainJob, testenv.OVN25, testenv.Long)
			},
		},
		{name: "race-packages", race: true, env: []string{systemOVN}, includes: test.isSlowWithRace},
		fabricPass("swallowing"),
		fabricPass("answering"),
	}},
}

// fabricPass repeats scenarios on a kind of lab.Fabric.
func fabricPass(kind string) pass {
	return pass{
		name:     kind + "-fabric",
		env:      []string{currentOVN, withZones, "LAB_FABRIC=" + kind},
		includes: func(t test) bool { return t.has(testenv.Fabric) },
	}
}

// isUnitTest reports whether a test needs nothing but Go. The tests of the other modules don't count, since their own
// dependencies take minutes to compile.
func (t test) isUnitTest() bool { return !t.lab && t.pkg.module == modules[0] }

// isOrdinaryLab reports whether a test is no unit test, and has no trait that moves it to "make test-system" or "make test-long".
func (t test) isOrdinaryLab() bool {
	return !t.isUnitTest() && !t.has(testenv.System, testenv.Race, testenv.Long)
}

// isCoreScenario reports whether an ordinary lab runs in "make check" rather than in "make test-scenarios".
func (t test) isCoreScenario() bool { return t.has(testenv.MainJob, testenv.Interconnect) }

// isOfConcurrentCode reports whether a test belongs to a package of the product that has goroutines or locks.
func (t test) isOfConcurrentCode() bool {
	return t.pkg.concurrent && t.pkg.module == modules[0] && !strings.HasPrefix(t.pkg.folder, "./test/")
}

// isSlowWithRace reports whether only "make test-long" repeats a test of a package with the race detector. A generated
// test repeats the same steps many times, on one goroutine or in virtual time, so it costs much there and shows little.
func (t test) isSlowWithRace() bool {
	return t.has(testenv.SlowWithRace) || t.generated && t.isOfConcurrentCode()
}

func (s suite) includes(t test) bool {
	return slices.ContainsFunc(s.passes, func(p pass) bool { return p.includes(t) })
}

func findSuite(target string) (suite, error) {
	var targets []string
	for _, s := range suites {
		if s.target == target {
			return s, nil
		}
		targets = append(targets, s.target)
	}
	return suite{}, fmt.Errorf("the suite %q is none of %s", target, strings.Join(targets, ", "))
}
