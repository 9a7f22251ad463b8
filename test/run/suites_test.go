// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// everyKindOfTest returns a scenario for each combination of traits, and each kind of test that a package of the product can have.
func everyKindOfTest() []test {
	traits := []testenv.Trait{
		testenv.MainJob, testenv.Interconnect, testenv.OlderOVN, testenv.OVN25, testenv.System, testenv.Race,
		testenv.SlowWithRace, testenv.Long, testenv.MoreCases, testenv.Fabric,
	}
	var tests []test
	for _, generated := range []bool{false, true} {
		for combination := range 1 << len(traits) {
			scenario := test{pkg: &testPackage{module: ".", folder: e2e}, lab: true, generated: generated}
			for i, trait := range traits {
				if combination&(1<<i) != 0 {
					scenario.traits = append(scenario.traits, trait)
				}
			}
			tests = append(tests, scenario)
		}
		for _, concurrent := range []bool{false, true} {
			pkg := &testPackage{module: ".", folder: "./dhcp", concurrent: concurrent}
			for _, lab := range []bool{false, true} {
				tests = append(tests,
					test{pkg: pkg, lab: lab, generated: generated},
					test{pkg: pkg, lab: lab, generated: generated, traits: []testenv.Trait{testenv.SlowWithRace}})
			}
		}
	}
	return tests
}

func describeKind(t test) string {
	return fmt.Sprintf("a test of %s (concurrent %v, lab %v, generated %v, traits %v)", t.pkg.folder, t.pkg.concurrent, t.lab, t.generated, t.traits)
}

// passesOf returns the passes of some targets that run a test.
func passesOf(t test, targets ...string) []pass {
	var passes []pass
	for _, s := range suites {
		for _, p := range s.passes {
			if slices.Contains(targets, s.target) && p.includes(t) {
				passes = append(passes, p)
			}
		}
	}
	return passes
}

func TestOnlyTheTraitLongTakesATestOutOfCI(t *testing.T) {
	for _, kind := range everyKindOfTest() {
		targets := []string{"test", "test-ci"}
		if kind.has(testenv.Long) {
			targets = []string{"test-long"}
		}
		if len(passesOf(kind, targets...)) == 0 {
			t.Fatalf("none of the targets %q runs %s", targets, describeKind(kind))
		}
	}
}

// TestLongRunsWhatCILeavesOut lists the runs that each kind of test needs, and finds each of them in CI or in "make test-long".
func TestLongRunsWhatCILeavesOut(t *testing.T) {
	for _, kind := range everyKindOfTest() {
		passes := passesOf(kind, "test", "test-ci", "test-long")
		isShort := !kind.has(testenv.Long)
		for _, run := range []struct {
			isNeeded bool
			race     bool
			setting  string
		}{
			{isNeeded: true},
			{isNeeded: kind.lab, setting: currentOVN},
			// The runner can't see whether a unit test's helpers call seed.Count.
			{isNeeded: kind.isUnitTest() || kind.generated || kind.has(testenv.MoreCases), setting: allCases},
			{isNeeded: kind.has(testenv.OlderOVN), setting: systemOVN},
			{isNeeded: kind.has(testenv.OlderOVN, testenv.OVN25), setting: ovn25},
			{isNeeded: isShort && kind.has(testenv.MainJob), setting: systemOVN},
			{isNeeded: isShort && kind.has(testenv.MainJob, testenv.OlderOVN, testenv.OVN25), race: true, setting: ovn25},
			{isNeeded: isShort && kind.has(testenv.Race), race: true, setting: currentOVN},
			{isNeeded: kind.pkg.concurrent || kind.has(testenv.SlowWithRace), race: true, setting: systemOVN},
		} {
			fits := func(p pass) bool {
				return (p.race || !run.race) && (run.setting == "" || slices.Contains(p.env, run.setting))
			}
			if run.isNeeded && !slices.ContainsFunc(passes, fits) {
				t.Fatalf("no pass runs %s with the setting %q and race %v", describeKind(kind), run.setting, run.race)
			}
		}
	}
}

func TestCICombinesThreeTargets(t *testing.T) {
	for _, kind := range everyKindOfTest() {
		describe := func(passes []pass) []string {
			var runs []string
			for _, p := range passes {
				runs = append(runs, fmt.Sprint(p.name, p.race, p.env))
			}
			slices.Sort(runs)
			return runs
		}
		separate := slices.DeleteFunc(passesOf(kind, "check", "test-scenarios", "test-system"), func(p pass) bool { return p.unit })
		if got, want := describe(passesOf(kind, "test-ci")), describe(separate); !slices.Equal(got, want) {
			t.Fatalf(`"make test-ci" runs %s in %q, want %q`, describeKind(kind), got, want)
		}
	}
}

func TestScriptOfCICallsItsSuites(t *testing.T) {
	script, err := os.ReadFile("../../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range suites {
		if isCalled := regexp.MustCompile(`(?m)^make ` + s.target + `$`).Match(script); isCalled != s.inCI {
			t.Errorf(`whether .ci/run calls "make %s" is %v, but inCI is %v`, s.target, isCalled, s.inCI)
		}
	}
}
