// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A request says which tests to run.
type request struct {
	suites []suite
	// pkg and run narrow the request to one package, and to the tests that match a pattern. Such a request finds its
	// tests in the lesser suites too, and in the suite long, as far as their needs are installed.
	pkg, run string
}

// A job is one run of go test.
type job struct {
	module   string   // the folder in which go runs
	packages []string // relative to the repository, such as "./dhcp"
	build    []string // flags that affect compilation
	flags    []string // other flags of go test
	env      []string // further environment variables
	required []string // tests of the only package that must exist
}

// e2eParallel is so large that only the slots limit the end-to-end tests. With a lower -parallel, tests that wait for a
// slot could use up the limit while the subtests of the slots' holders wait for their turn.
const e2eParallel = "1000"

// packagesPerProcessor is how many packages of a job of the slow suites run at a time for each processor. A package mostly
// waits, for a slot or for its labs. With go test's default of one, the last packages would run alone on an idle machine.
const packagesPerProcessor = 2

func (r request) narrowed() bool { return r.pkg != "" || r.run != "" }

func (r request) isQuick() bool { return slices.Contains(r.suites, quick) }

// onlyLong reports whether the request asks for the tests of the suite long and no others.
func (r request) onlyLong() bool { return slices.Contains(r.suites, long) && !r.narrowed() }

// omitsLong reports whether the request leaves tests to the suite long.
func (r request) omitsLong() bool {
	return !r.isQuick() && !r.narrowed() && !slices.Contains(r.suites, long)
}

// includes reports whether the request asks for the tests of a suite.
func (r request) includes(s suite) bool {
	if r.narrowed() {
		return s <= slices.Max(r.suites)
	}
	return slices.Contains(r.suites, s)
}

// includesPackage reports whether the request asks for any test of a package.
func (r request) includesPackage(pkg string) bool {
	switch {
	case r.pkg != "" && r.pkg != pkg:
		return false
	case r.onlyLong():
		return longTests[pkg] != nil || slices.Contains(sequentialPackages, pkg)
	case r.omitsLong() && slices.Contains(sequentialPackages, pkg):
		return false
	}
	return pkg == e2e || r.isQuick() || r.includes(suiteOf(pkg, ""))
}

// A listing selects packages of a module, by arguments of go list.
type listing struct {
	module    string
	selection []string
}

// listings returns where the request's packages are found. The suite quick leaves out the other modules, whose own
// dependencies take minutes to compile.
func (r request) listings() []listing {
	if r.isQuick() {
		return []listing{{".", []string{"./..."}}, {".", []string{"-tags=lab", e2e}}}
	}
	var listings []listing
	for _, module := range modules {
		listings = append(listings, listing{module, []string{"-tags=lab", "./..."}})
	}
	return listings
}

// check returns an error if the request can't be met, whichever packages there are.
func (r request) check() error {
	if r.isQuick() && len(r.suites) > 1 {
		return errors.New("the suite quick is built without the race detector, so it runs alone")
	}
	if slices.Contains(r.suites, long) && len(r.suites) > 1 {
		return errors.New("the suite long runs alone")
	}
	if _, err := regexp.Compile(r.run); err != nil {
		return fmt.Errorf("RUN=%q: %w", r.run, err)
	}
	test := strings.Trim(r.run, "^$")
	needed, ok := e2eSuites[test]
	if !ok || r.pkg != e2e || r.includes(needed) || r.isQuick() && slices.Contains(mainJob, test) {
		return nil
	}
	return fmt.Errorf("RUN=%q needs more than this target installs; use make %s", r.run, needed.target())
}

// plan returns the jobs of a request, given the packages with tests in each module.
func plan(r request, packages map[string][]string) ([]job, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	var jobs []job
	for _, module := range modules {
		for _, group := range groupPackages(r, packages[module]) {
			j := job{module: module, packages: group}
			j.configure(r)
			jobs = append(jobs, j)
		}
	}
	if len(jobs) > 0 {
		return jobs, nil
	}
	if s, ok := packageSuites[r.pkg]; ok {
		return nil, fmt.Errorf("PKG=%q needs more than this target installs; use make %s", r.pkg, s.target())
	}
	return nil, fmt.Errorf("PKG=%q is not a package with tests in this target; name one folder, such as ./dhcp, or leave PKG out", r.pkg)
}

// groupPackages selects the request's packages, and puts those that share their flags into one group.
func groupPackages(r request, packages []string) [][]string {
	groups := map[string][]string{}
	for _, pkg := range packages {
		if !r.includesPackage(pkg) {
			continue
		}
		kind := kindOf(r, pkg)
		groups[kind] = append(groups[kind], pkg)
	}
	var ordered [][]string
	for _, kind := range slices.Sorted(maps.Keys(groups)) {
		ordered = append(ordered, groups[kind])
	}
	return ordered
}

// Each kind of package gets a job of its own. A package in longTests is a kind of its own, since go test applies -run and
// -skip to all packages of a job.
const (
	kindE2E      = "end-to-end"
	kindCached   = "cached"
	kindSystem   = "system"
	kindUncached = "uncached"
)

func kindOf(r request, pkg string) string {
	switch {
	case pkg == e2e:
		return kindE2E
	case r.isQuick() && !strings.HasPrefix(pkg, "./test/"):
		return kindCached
	case !r.isQuick() && longTests[pkg] != nil:
		return pkg
	case !r.isQuick() && suiteOf(pkg, "") == system:
		// These take longest, so they don't wait for their turn among the others.
		return kindSystem
	}
	// These tests run or build programs, whose changes go test's cache of results wouldn't notice.
	return kindUncached
}

// configure sets the flags of a job whose packages are of one kind.
func (j *job) configure(r request) {
	kind := kindOf(r, j.packages[0])
	if !r.isQuick() {
		j.build = append(j.build, "-race")
		j.flags = append(j.flags, "-short") // see seed.Count
		j.flags = append(j.flags, fmt.Sprint("-p=", packagesPerProcessor*runtime.GOMAXPROCS(0)))
	}
	if !r.isQuick() || kind == kindE2E {
		j.build = append(j.build, "-tags=lab")
	}
	if kind != kindCached {
		j.flags = append(j.flags, "-count=1")
	}
	if kind == kindE2E {
		j.flags = append(j.flags, "-parallel="+e2eParallel)
		j.env = append(j.env, testenv.FirstEnv+"="+strings.Join(longest, " "))
	} else {
		// Most tests wait for something, so more of them run at a time than there are processors.
		j.flags = append(j.flags, "-parallel=6")
	}
	if r.isQuick() && kind == kindE2E {
		j.env = append(j.env, "LAB_OVN=system")
		j.flags = append(j.flags, "-skip="+mainJobSkips)
	}
	if kind == kindE2E && slices.Max(r.suites) >= kube {
		j.env = append(j.env, testenv.InterconnectEnv+"="+strings.Join(interconnectTests, " "))
	}
	j.selectTests(r)
}

// selectTests limits a job to the request's tests.
func (j *job) selectTests(r request) {
	pkg := j.packages[0]
	var omitted []string
	if r.omitsLong() {
		omitted = longTests[pkg]
	}
	switch {
	case r.run != "":
		j.flags = append(j.flags, "-run="+r.run)
	case r.onlyLong():
		j.runOnly(longTests[pkg])
	case pkg == e2e && r.isQuick():
		j.runOnly(mainJob)
	case pkg == e2e:
		j.selectE2E(r, omitted)
	default:
		j.skip(omitted)
	}
}

// runOnly limits a job to the given tests, which must exist. Without any, the job runs all tests.
func (j *job) runOnly(tests []string) {
	if len(tests) > 0 {
		j.required = tests
		j.flags = append(j.flags, "-run="+exactly(tests))
	}
}

// skip leaves the given tests out of a job.
func (j *job) skip(tests []string) {
	if len(tests) > 0 {
		j.flags = append(j.flags, "-skip="+exactly(tests))
	}
}

// selectE2E limits a job to the end-to-end tests of the request's suites, except for the omitted ones.
func (j *job) selectE2E(r request, omitted []string) {
	var included, others []string
	for _, test := range slices.Concat(slices.Sorted(maps.Keys(e2eSuites)), interconnectTests, longest) {
		switch {
		case slices.Contains(omitted, test):
		case r.includes(suiteOf(e2e, test)):
			included = append(included, test)
		default:
			others = append(others, test)
		}
	}
	if !r.includes(lab) {
		j.runOnly(included)
		j.skip(omitted)
		return
	}
	j.required = included
	j.skip(slices.Concat(others, omitted))
}

// exactly returns the pattern that matches the given tests and subtests, and no others.
func exactly(tests []string) string {
	var patterns []string
	for _, test := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	return strings.Join(patterns, "|")
}

// localPath returns a folder of the repository in the form "./dhcp".
func localPath(folder string) string { return "./" + path.Clean(folder) }
