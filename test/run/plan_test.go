// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const labFile = "//go:build lab\n\npackage p\n"

var someSource = fstest.MapFS{
	"dhcp/a.go": {Data: []byte("package p\nfunc f() { go f() }")},
	"dhcp/a_test.go": {Data: []byte(`package p
		func FuzzReply(f *testing.F) {}
		func TestSeeds(t *testing.T) { for range seed.Count(10) {} }
		func TestProperty(t *testing.T) { testenv.Declare(t, testenv.SlowWithRace) }`)},
	"dhcp/a_lab_test.go": {Data: []byte(labFile + `
		func TestKea(t *testing.T) {}
		func TestKeaAtRandom(t *testing.T) { seed.Each(t, 10, play) }`)},
	"dhcp/sim_a_test.go": {Data: []byte("package p\nfunc TestSimulation(t *testing.T) {}")},
	"trace/a_test.go":    {Data: []byte("package p\nfunc TestDiagnose(t *testing.T) {}")},
	"test/e2e/a_test.go": {Data: []byte(labFile + `
		func TestMain(m *testing.M) {}
		func TestPlain(t *testing.T) { go f() }
		func TestPath(t *testing.T) { testenv.Declare(t, testenv.MainJob) }
		func TestPathOnOldOVN(t *testing.T) { testenv.Declare(t, testenv.OlderOVN) }
		func TestZones(t *testing.T) { testenv.Declare(t, testenv.Interconnect) }
		func TestChaos(t *testing.T) { testenv.Declare(t, testenv.Race, testenv.MoreCases) }
		func TestQEMU(t *testing.T) { testenv.Declare(t, testenv.System) }
		func TestLimit(t *testing.T) { testenv.Declare(t, testenv.Long, testenv.OlderOVN) }`)},
}

func somePackages(t *testing.T) []*testPackage {
	t.Helper()
	var packages []*testPackage
	for folder, files := range map[string][]string{"./dhcp": {"a.go", "a_test.go", "a_lab_test.go", "sim_a_test.go"}, "./trace": {"a_test.go"}, e2e: {"a_test.go"}} {
		pkg := &testPackage{module: ".", folder: folder}
		if err := pkg.read(someSource, files); err != nil {
			t.Fatal(err)
		}
		packages = append(packages, pkg)
	}
	return packages
}

// testsOf returns the tests that go test runs in a job, apart from the effect of -run.
func testsOf(j job) []string {
	skip := regexp.MustCompile("^$")
	for _, flag := range j.flags {
		if pattern, ok := strings.CutPrefix(flag, "-skip="); ok {
			skip = regexp.MustCompile(pattern)
		}
	}
	var names []string
	for _, pkg := range j.packages {
		for _, t := range pkg.tests {
			isCompiled := !t.lab || !j.pass.unit
			if isCompiled && !skip.MatchString(t.name) {
				names = append(names, t.name)
			}
		}
	}
	return names
}

func TestTraitsDecideWhereTestsRun(t *testing.T) {
	got := map[string][]string{}
	for _, s := range suites {
		if s.target == "test-ci" {
			continue // see TestCICombinesThreeTargets
		}
		jobs, err := plan(request{suite: s}, somePackages(t))
		if err != nil {
			t.Fatal(err)
		}
		for _, j := range jobs {
			for _, name := range testsOf(j) {
				got[name] = append(got[name], s.target+"/"+j.pass.name)
			}
		}
	}
	for name, want := range map[string][]string{
		"TestDiagnose":     {"test/unit", "check/unit", "test-unit/unit", "test-long/unit"},
		"FuzzReply":        {"test/unit", "check/unit", "test-system/race-packages", "test-unit/unit", "test-long/unit"},
		"TestProperty":     {"test/unit", "check/unit", "test-unit/unit", "test-long/unit", "test-long/race-packages"},
		"TestSeeds":        {"test/unit", "check/unit", "test-unit/unit", "test-long/unit", "test-long/race-packages"},
		"TestSimulation":   {"test/unit", "check/unit", "test-unit/unit", "test-long/unit", "test-long/race-packages"},
		"TestKea":          {"test-scenarios/lab", "test-system/race-packages"},
		"TestKeaAtRandom":  {"test-scenarios/lab", "test-long/long", "test-long/race-packages"},
		"TestMain":         nil,
		"TestPlain":        {"test-scenarios/lab"},
		"TestPath":         {"test/main-job", "check/lab", "test-system/race-ovn-25.03"},
		"TestPathOnOldOVN": {"test-scenarios/lab", "test-system/distribution-ovn", "test-long/race-ovn-25.03"},
		"TestZones":        {"check/lab"},
		"TestChaos":        {"test-system/race-scenarios", "test-long/long"},
		"TestQEMU":         {"test-system/system"},
		"TestLimit":        {"test-long/long", "test-long/ovn-25.03", "test-long/distribution-ovn"},
	} {
		if !slices.Equal(got[name], want) {
			t.Errorf("%s runs in %v, want %v", name, got[name], want)
		}
	}
}

func TestLongestJobsStartFirst(t *testing.T) {
	ci, err := findSuite("test-ci")
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := plan(request{suite: ci}, somePackages(t))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, j := range jobs {
		got = append(got, j.packages[0].folder+" "+j.pass.name)
	}
	want := []string{
		e2e + " system", e2e + " distribution-ovn", e2e + " race-scenarios", e2e + " race-ovn-25.03", e2e + " lab",
		"./dhcp lab", "./dhcp race-packages",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the jobs start in the order %q, want %q", got, want)
	}
}

func TestNarrowedRequests(t *testing.T) {
	check, err := findSuite("check")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ pkg, run, want string }{
		{e2e, "", "TestPlain TestPath TestPathOnOldOVN TestZones"},
		{"./dhcp", "", "FuzzReply TestSeeds TestProperty TestSimulation TestKea TestKeaAtRandom"},
		{"", "^TestPlain$", "TestPlain"},
		{"", "^TestLimit$", "TestLimit"},
		{e2e, "^TestPath$/(a|b)|Chaos/c", "TestPath TestChaos"},
		{e2e, "QEMU", "./test/e2e TestQEMU is not part of this target; use make test-system"},
		{e2e, "Nothing", `no test matches PKG="./test/e2e" and RUN="Nothing"`},
		{"./dhpc", "", `PKG="./dhpc" is not a package with tests in this target; name one folder, such as ./dhcp, or leave PKG out`},
		{"", "Test(", "RUN=\"Test(\": error parsing regexp: missing closing ): `Test(`"},
	} {
		jobs, err := plan(request{suite: check, pkg: c.pkg, run: c.run}, somePackages(t))
		var got []string
		for _, j := range jobs {
			got = append(got, testsOf(j)...)
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("PKG=%q RUN=%q: got %q, want %q", c.pkg, c.run, got, c.want)
		}
	}
}

func TestUnreadableDeclarationIsRejected(t *testing.T) {
	for _, function := range []string{
		"func TestA(t *testing.T) { t.Parallel(); testenv.Declare(t, testenv.Long) }",
		"func TestA(t *testing.T) { testenv.Declare(t, traits...) }",
		"func helper(t *testing.T) { testenv.Declare(t, testenv.Long) }",
	} {
		pkg := testPackage{folder: "./a"}
		err := pkg.read(fstest.MapFS{"a/a_test.go": {Data: []byte("package a\n" + function)}}, []string{"a_test.go"})
		if err == nil || !strings.HasPrefix(err.Error(), "a/a_test.go:2:") {
			t.Errorf("%s: got %v, want an error with the position", function, err)
		}
	}
}

func TestLabHelperCannotCountSeeds(t *testing.T) {
	pkg := testPackage{folder: "./a"}
	source := fstest.MapFS{"a/a_test.go": {Data: []byte(labFile + "func helper() int { return seed.Count(10) }")}}
	if err := pkg.read(source, []string{"a_test.go"}); err == nil || !strings.HasPrefix(err.Error(), "a/a_test.go:4:") {
		t.Errorf("got %v, want an error with the position", err)
	}
}

func TestUnitTestCannotLeaveItsTarget(t *testing.T) {
	pkg := testPackage{module: ".", folder: "./a"}
	source := fstest.MapFS{"a/a_test.go": {Data: []byte("package a\nfunc TestA(t *testing.T) { testenv.Declare(t, testenv.Long) }")}}
	const want = "./a TestA: the trait Long needs the build tag lab"
	if err := pkg.read(source, []string{"a_test.go"}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestSummaryOfCI(t *testing.T) {
	var rs results
	for _, c := range []struct{ test, stack, outcome string }{
		{"TestA/one", "userspace", passed},
		{"TestA/two", "userspace", passed},
		{"TestB", "userspace", failed},
		{"TestMachine/TestA/one", "kernel", passed},
		{"TestMachine/TestB", "kernel", passed},
	} {
		rs.add(e2e, event{Action: "attr", Test: c.test, Key: testenv.StackAttr, Value: c.stack})
		rs.add(e2e, event{Action: c.outcome, Test: c.test})
	}
	logs := t.TempDir()
	for _, s := range suites {
		if err := os.CopyFS(filepath.Join(logs, s.target), fstest.MapFS{scenariosFile: {Data: []byte(rs.scenarios())}}); err != nil {
			t.Fatal(err)
		}
	}
	const want = `Left to "make test-long":
  ./test/e2e TestChaos (further cases)
  ./test/e2e TestLimit
  most seeds of the generated tests, and their runs with the race detector
  the runs on OVN 25.03 of the scenarios with the trait OlderOVN
Left to "make test-kernel": the further cases of the kernel datapath.

Scenarios that passed, by version of OVN, form and datapath:
     2  kernel
     1  userspace
`
	if got, err := summarizeCI(logs, latestTargetsOfCI(logs), somePackages(t)); got != want {
		t.Errorf("got (%v)\n%swant\n%s", err, got, want)
	}
}

func TestSummaryReadsLatestRun(t *testing.T) {
	logs, now := t.TempDir(), time.Now()
	for i, c := range []struct{ ran, want string }{
		{"test", "test test-ci"},
		{"check", "test check test-scenarios test-system"},
		{"test-ci", "test test-ci"},
		{"test-system", "test check test-scenarios test-system"},
	} {
		folder, at := filepath.Join(logs, c.ran), now.Add(time.Duration(i)*time.Minute)
		if err := errors.Join(os.Mkdir(folder, 0o755), os.Chtimes(folder, at, at)); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(latestTargetsOfCI(logs), " "); got != c.want {
			t.Errorf("after make %s, the summary reads %q, want %q", c.ran, got, c.want)
		}
	}
}
