// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A request says which tests to run.
type request struct {
	suite suite
	// pkg and run narrow the request to one package, and to the tests that match a pattern.
	pkg, run string
}

// A job is one run of go test.
type job struct {
	pass     pass
	lane     lane
	packages []*testPackage // all of one module
	flags    []string       // the flags of go test that don't affect compilation
	labs     int            // the number of its tests with the build tag lab, if it is in the packageLane
}

// A lane is a kind of job. The runner limits how many jobs of each lane run at a time.
type lane int

const (
	unitLane     lane = iota // such a job uses all processors
	scenarioLane             // such a job takes longest, so it starts at once, and only the slots limit its tests
	packageLane              // such a job mostly waits, for a slot or for its labs
)

// unitPackagesPerJob is small enough for the first results to appear while most packages have yet to be compiled.
const unitPackagesPerJob = 24

// e2eParallel is so large that only the slots limit the end-to-end tests. With a lower -parallel, tests that wait for a
// slot could use up the limit while the subtests of the slots' holders wait for their turn.
const e2eParallel = "-parallel=1000"

// packageParallel lets more tests run at a time than there are processors, since most of them wait for something.
const packageParallel = "-parallel=6"

// plan returns the jobs of a request, in the order in which they are compiled and started. Those that take longest come
// first, so that the run doesn't end with one of them alone.
func plan(r request, packages []*testPackage) ([]job, error) {
	if _, err := regexp.Compile(r.run); err != nil {
		return nil, fmt.Errorf("RUN=%q: %w", r.run, err)
	}
	var jobs []job
	for _, p := range r.suite.passes {
		selected := slices.DeleteFunc(slices.Clone(packages), func(pkg *testPackage) bool {
			return !slices.ContainsFunc(pkg.tests, func(t test) bool { return r.selects(p, t) })
		})
		if p.unit {
			jobs = append(jobs, r.unitJobs(p, selected)...)
			continue
		}
		for _, pkg := range selected {
			jobs = append(jobs, r.labJob(p, pkg))
		}
	}
	if len(jobs) == 0 {
		return nil, r.explainEmptyPlan(packages)
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Or(cmp.Compare(a.lane, b.lane), cmp.Compare(b.labs, a.labs)) })
	return jobs, nil
}

// selects reports whether a pass runs a test for this request.
func (r request) selects(p pass, t test) bool {
	if !r.matches(t) {
		return false
	}
	if r.pkg != "" && p.inPackage != nil && p.inPackage(t) {
		return true
	}
	return p.includes(t) || r.run != "" && p.onRequest != nil && p.onRequest(t)
}

// subtestPattern matches the part of an alternative of go test's -run that is for subtests.
var subtestPattern = regexp.MustCompile(`/(\([^()]*\)|[^|])*`)

// matches reports whether PKG and RUN allow a test.
func (r request) matches(t test) bool {
	if r.pkg != "" && r.pkg != t.pkg.folder {
		return false
	}
	matches, err := regexp.MatchString(subtestPattern.ReplaceAllString(r.run, ""), t.name)
	// If the pattern can't be split this simply, go test decides.
	return matches || err != nil
}

// explainEmptyPlan returns the error for a request that selects no test.
func (r request) explainEmptyPlan(packages []*testPackage) error {
	for _, pkg := range packages {
		for _, s := range suites {
			i := slices.IndexFunc(pkg.tests, func(t test) bool { return r.matches(t) && s.includes(t) })
			if i >= 0 {
				return fmt.Errorf("%s %s is not part of this target; use make %s", pkg.folder, pkg.tests[i].name, s.target)
			}
		}
	}
	if r.pkg != "" && !slices.ContainsFunc(packages, func(pkg *testPackage) bool { return pkg.folder == r.pkg }) {
		return fmt.Errorf("PKG=%q is not a package with tests in this target; name one folder, such as ./dhcp, or leave PKG out", r.pkg)
	}
	return fmt.Errorf("no test matches PKG=%q and RUN=%q", r.pkg, r.run)
}

// unitJobs divides packages among jobs. Those with the fewest dependencies come first.
func (r request) unitJobs(p pass, packages []*testPackage) []job {
	var cached, uncached []*testPackage
	for _, pkg := range packages {
		// These tests run or build programs, whose changes go test's cache of results wouldn't notice.
		if strings.HasPrefix(pkg.folder, "./test/") {
			uncached = append(uncached, pkg)
		} else {
			cached = append(cached, pkg)
		}
	}
	slices.SortStableFunc(cached, func(a, b *testPackage) int { return cmp.Compare(a.dependencies, b.dependencies) })
	var jobs []job
	for some := range slices.Chunk(cached, unitPackagesPerJob) {
		jobs = append(jobs, job{pass: p, lane: unitLane, packages: some, flags: []string{"-run=" + r.run, packageParallel}})
	}
	if len(uncached) > 0 {
		jobs = append(jobs, job{pass: p, lane: unitLane, packages: uncached, flags: []string{"-run=" + r.run, packageParallel, "-count=1"}})
	}
	return jobs
}

// labJob returns a job for one package, since go test would apply -skip to the tests of the same names in other packages.
func (r request) labJob(p pass, pkg *testPackage) job {
	j := job{pass: p, lane: packageLane, packages: []*testPackage{pkg}, flags: []string{"-run=" + r.run, "-count=1"}}
	if pkg.folder == e2e {
		j.flags = append(j.flags, e2eParallel)
	} else {
		j.flags = append(j.flags, packageParallel)
	}
	if p.race {
		j.flags = append(j.flags, "-short") // The race detector makes the daemons too slow for the largest cases.
	}
	var skipped []string
	for _, t := range pkg.tests {
		switch {
		case !r.selects(p, t):
			skipped = append(skipped, t.name)
		case pkg.folder == e2e || t.has(testenv.System):
			j.lane = scenarioLane
		case t.lab:
			j.labs++
		}
	}
	if j.lane == scenarioLane {
		j.labs = 0
	}
	if len(skipped) > 0 {
		j.flags = append(j.flags, "-skip=^("+strings.Join(skipped, "|")+")$")
	}
	return j
}

// localPath returns a folder of the repository in the form "./dhcp".
func localPath(folder string) string { return "./" + path.Clean(folder) }
