// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

var somePackages = map[string][]string{
	".":              {"./dhcp", "./networks", "./test/cluster", e2e, "./test/imports", "./test/vfio", "./trace"},
	"./test/embed":   {"./test/embed"},
	"./deploy/image": {"./deploy/image"},
}

// matches reports whether a pattern of -run or -skip matches a test or one of its parents, as go test splits both.
func matches(pattern, test string) bool {
	names := strings.Split(test, "/")
	return slices.ContainsFunc(strings.Split(pattern, "|"), func(alternative string) bool {
		for i, part := range strings.Split(alternative, "/") {
			if i == len(names) || !regexp.MustCompile(part).MatchString(names[i]) {
				return false
			}
		}
		return true
	})
}

// selects reports whether go test would run a whole test or subtest in one of the request's jobs.
func selects(t *testing.T, r request, pkg, test string) bool {
	t.Helper()
	jobs, err := plan(r, somePackages)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(jobs, func(j job) bool { return slices.Contains(j.packages, pkg) })
	if i < 0 {
		return false
	}
	for _, flag := range jobs[i].flags {
		name, pattern, _ := strings.Cut(flag, "=")
		if name == "-run" && !matches(pattern, test) || name == "-skip" && matches(pattern, test) {
			return false
		}
	}
	return true
}

func TestEveryTestIsInExactlyOneSlowSuite(t *testing.T) {
	tests := slices.Concat(mainJob, interconnectTests, slices.Collect(maps.Keys(e2eSuites)), longTests[e2e], longTests["./dhcp"], longTests["./test/vfio"],
		[]string{"TestNew", "TestMultusAgain", "TestChaos/Kubernetes", "TestMigration/25.03", "TestMigration/23.03.1"})
	for _, pkg := range slices.Concat(slices.Collect(maps.Values(somePackages))...) {
		for _, test := range tests {
			var in []suite
			for _, s := range []suite{lab, kube, system, long} {
				if selects(t, request{suites: []suite{s}}, pkg, test) {
					in = append(in, s)
				}
			}
			topLevel, _, _ := strings.Cut(test, "/")
			want := suiteOf(pkg, topLevel)
			if slices.Contains(longTests[pkg], test) || slices.Contains(sequentialPackages, pkg) {
				want = long
			}
			if !slices.Equal(in, []suite{want}) {
				t.Errorf("%s %s is in the suites %v, want %v", pkg, test, in, want)
			}
			if got := selects(t, request{suites: []suite{lab, kube, system}}, pkg, test); got != (want != long) {
				t.Errorf("%s %s is in the suite %v, but whether it runs when lab, kube and system do is %v", pkg, test, want, got)
			}
		}
	}
}

func TestNarrowedRequestFindsLongTests(t *testing.T) {
	for pkg, test := range map[string]string{e2e: "TestFaultsOfVM", "./dhcp": "TestKeeperRefusedAlways", "./test/imports": "TestImports"} {
		for _, s := range []suite{lab, long} {
			if !selects(t, request{suites: []suite{s}, pkg: pkg}, pkg, test) {
				t.Errorf("make %s PKG=%s doesn't run %s", s.target(), pkg, test)
			}
		}
	}
}

// sourceOf returns the text of all Go files of a package.
func sourceOf(t *testing.T, pkg string) string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join("../..", pkg, "*.go"))
	if len(files) == 0 {
		t.Errorf("%s has no Go files", pkg)
	}
	var source strings.Builder
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(data)
	}
	return source.String()
}

// TestLongTestsExist checks the top-level names. A run of the suite long also checks those of subtests.
func TestLongTestsExist(t *testing.T) {
	for pkg, tests := range longTests {
		source := sourceOf(t, pkg)
		for _, test := range tests {
			topLevel, _, _ := strings.Cut(test, "/")
			if !strings.Contains(source, "\nfunc "+topLevel+"(") {
				t.Errorf("%s has no %s", pkg, topLevel)
			}
		}
	}
}

func TestSequentialPackagesHaveNoGoroutinesOrLabTests(t *testing.T) {
	unfit := regexp.MustCompile(`(?m)^//go:build .*\blab\b|^\t+go \S+\(|\.Go\(func`)
	for _, pkg := range sequentialPackages {
		if found := unfit.FindString(sourceOf(t, pkg)); found != "" {
			t.Errorf("%s has %q: remove it from sequentialPackages in test/run/suites.go", pkg, found)
		}
	}
}

func TestSuitesNameExistingPackagesAndAllModulesWithTests(t *testing.T) {
	t.Chdir("../..")
	for pkg := range packageSuites {
		if tests, _ := filepath.Glob(pkg + "/*_test.go"); len(tests) == 0 {
			t.Errorf("%s has no tests", pkg)
		}
	}
	err := filepath.WalkDir(".", func(path string, entry os.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && (path == "bin" || strings.HasPrefix(entry.Name(), ".")):
			return filepath.SkipDir
		case entry.Name() != "go.mod" || path == "go.mod":
			return nil
		}
		module := localPath(filepath.Dir(path))
		if tests, _ := filepath.Glob(module + "/*_test.go"); len(tests) > 0 && !slices.Contains(modules, module) {
			t.Errorf("no suite runs the tests of the module %s", module)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPlanRejectsUnknownAndMoreDemandingPackages(t *testing.T) {
	for pkg, want := range map[string]string{"./networks": "use make test-kube", "./dhpc": `PKG="./dhpc" is not a package`} {
		_, err := plan(request{suites: []suite{lab}, pkg: pkg}, somePackages)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", pkg, err, want)
		}
	}
}

func TestPlanChecksPattern(t *testing.T) {
	for run, want := range map[string]string{"^TestMultus$": "use make test-kube", "Test(": `RUN="Test("`, "^TestPath$": "", "TestVM": ""} {
		_, err := plan(request{suites: []suite{quick}, pkg: e2e, run: run}, somePackages)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", run, err, want)
		}
	}
}

// describeAll returns what a run prints about its failures, after these events of test/e2e.
func describeAll(required []string, events ...event) string {
	var rs results
	for _, e := range events {
		rs.add(e2e, e)
	}
	rs.require(e2e, required)
	var b strings.Builder
	for _, f := range rs.failures() {
		b.WriteString(f.describe("/logs", false))
	}
	return b.String()
}

func printed(test, text string) event { return event{Action: "output", Test: test, Output: text} }

func TestFailureHasAssertionCommandAndLogs(t *testing.T) {
	got := describeAll(nil,
		printed("TestMultus", "=== RUN   TestMultus\n"),
		printed("TestMultus/good", "    a_test.go:1: all is well\n"),
		event{Action: passed, Test: "TestMultus/good"},
		printed("TestMultus/bad", "    a_test.go:2: the pod has "),
		printed("TestMultus/bad", "no address\n"),
		printed("TestMultus/bad", "    a_test.go:3: "+testenv.KeptLogs+"/logs/TestMultus/bad/lab1\n"),
		printed("TestMultus/bad", "--- FAIL: TestMultus/bad (1.00s)\n"),
		event{Action: failed, Test: "TestMultus/bad"},
		event{Action: failed, Test: "TestMultus"},
		printed("", "FAIL\n"),
		event{Action: failed},
	)
	const want = `FAIL ./test/e2e TestMultus
  TestMultus/bad:
      a_test.go:2: the pod has no address
  repeat: make test-kube PKG=./test/e2e RUN='^TestMultus$'
  logs:   /logs/TestMultus
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPanicIsReportedOnce(t *testing.T) {
	got := describeAll(nil,
		event{Action: "run", Test: "TestPaused"},
		printed("TestA", "panic: nil map\n"),
		event{Action: failed, Test: "TestA"},
		event{Action: failed},
	)
	if strings.Count(got, "FAIL") != 1 || !strings.Contains(got, "TestA\n  panic: nil map") {
		t.Errorf("got\n%s", got)
	}
}

func TestLongOutputIsCut(t *testing.T) {
	var output []string
	for i := range 3000 {
		output = append(output, fmt.Sprintf("line %d %s\n", i, strings.Repeat("x", 2*lineLength)))
	}
	got := excerpt(output)
	if len(got) > 20*(lineLength+10) || !strings.Contains(got, "line 0 ") || !strings.Contains(got, "line 2999 ") {
		t.Errorf("the excerpt is long, or lacks the first or the last line:\n%s", got)
	}
}

// TestExcerptHasTheAssertion gives the output of a test that logs long evidence, and then fails with a long message.
func TestExcerptHasTheAssertion(t *testing.T) {
	details := slices.Repeat([]string{"        other.go:1: a detail\n"}, 100)
	evidence := []string{"    a_test.go:7: the evidence\n"}
	assertion := []string{"    a_test.go:8: the lease remains\n"}
	got := excerpt(slices.Concat(evidence, details, assertion, details))
	if !strings.Contains(got, "the lease remains") || strings.Count(got, "more lines are in") != 2 {
		t.Errorf("the excerpt lacks the assertion, or has all details:\n%s", got)
	}
}

func TestFailuresThatGoTestDoesNotReport(t *testing.T) {
	for name, test := range map[string]struct {
		required []string
		events   []event
		want     string
	}{
		"a timeout after another failure": {
			events: []event{{Action: failed, Test: "TestA"}, printed("TestB", "panic: test timed out after 1h\n"), {Action: failed}},
			want:   "FAIL ./test/e2e\n  panic: test timed out after 1h\n",
		},
		"a crash that go test attributes to a test that has passed": {
			events: []event{{Action: passed, Test: "TestA"}, printed("TestA", "panic: nil map\n"), {Action: failed}},
			want:   "FAIL ./test/e2e\n  panic: nil map\n",
		},
		"a killed program after a failed subtest": {
			events: []event{printed("TestA/x", "no lease\n"), {Action: failed, Test: "TestA/x"}, {Action: failed}},
			want:   "FAIL ./test/e2e\n  TestA/x:\n  no lease\n",
		},
		"a killed program after a failed test": {
			events: []event{{Action: failed, Test: "TestA"}, {Action: "run", Test: "TestB"}, printed("", "signal: killed\n"), {Action: failed}},
			want:   "FAIL ./test/e2e\n  signal: killed\n",
		},
		"a failure in TestMain": {
			events: []event{printed("", "lab: root is needed\n"), {Action: failed}},
			want:   "FAIL ./test/e2e\n  lab: root is needed\n",
		},
		"a renamed test": {
			required: []string{"TestPath"},
			events:   []event{{Action: passed}},
			want:     "names this test, but it doesn't exist",
		},
		"a renamed subtest": {
			required: []string{"TestPath/directory"},
			events:   []event{{Action: passed, Test: "TestPath"}, {Action: passed}},
			want:     "TestPath/directory: test/run/suites.go names this test",
		},
		"tools in the suite lab": {
			events: []event{{Action: "attr", Test: "TestNew/api", Key: testenv.ToolsAttr}, {Action: passed, Test: "TestNew"}, {Action: passed}},
			want:   "Put it into the suite kube",
		},
	} {
		if got := describeAll(test.required, test.events...); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q in it", name, got, test.want)
		}
	}
}

func TestExcerptHasTheDataRaceOfADaemon(t *testing.T) {
	log := slices.Repeat([]string{"        level=DEBUG\n"}, 100)
	race := []string{"        WARNING: DATA RACE\n", "        Read at 0x10 by goroutine 7:\n"}
	got := excerpt(slices.Concat([]string{"    a_test.go:8: the daemon ended\n"}, log, race, log))
	if !strings.Contains(got, "Read at 0x10") {
		t.Errorf("the excerpt lacks the data race:\n%s", got)
	}
}
