// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func TestSuitesHaveAllModulesWithTests(t *testing.T) {
	t.Chdir("../..")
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

// describeAll returns what a run prints about its failures, after these events of test/e2e.
func describeAll(events ...event) string {
	var rs results
	for _, e := range events {
		rs.add(e2e, e)
	}
	var b strings.Builder
	for _, f := range rs.failures() {
		b.WriteString(f.describe("/logs", "check"))
	}
	return b.String()
}

func printed(test, text string) event { return event{Action: "output", Test: test, Output: text} }

func TestFailureHasAssertionCommandAndLogs(t *testing.T) {
	got := describeAll(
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
  repeat: make check PKG=./test/e2e RUN='^TestMultus$'
  logs:   /logs/TestMultus
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPanicIsReportedOnce(t *testing.T) {
	got := describeAll(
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
		events []event
		want   string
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
		"tools in a suite without them": {
			events: []event{{Action: "attr", Test: "TestNew/api", Key: testenv.ToolsAttr}, {Action: passed, Test: "TestNew"}, {Action: passed}},
			want:   "runs programs of test/tools",
		},
	} {
		if got := describeAll(test.events...); !strings.Contains(got, test.want) {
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

func TestResultsAddUpProcessorTime(t *testing.T) {
	var rs results
	for test, used := range map[string]string{"TestA": "1s", "TestA/one": "2.5s", "TestA/two": "500ms"} {
		rs.add(e2e, event{Action: "attr", Test: test, Key: testenv.ProcessorAttr, Value: used})
	}
	const want = `./test/e2e	TestA	unfinished	0.0	lab	4.0
./test/e2e	TestA/one	unfinished	0.0	lab	2.5
./test/e2e	TestA/two	unfinished	0.0	lab	0.5
`
	if got := rs.table("lab"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
