//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var (
	passedLine  = regexp.MustCompile(`(?m)^ *--- PASS: .*$`)
	skippedLine = regexp.MustCompile(`(?m)^ *--- SKIP: (\S+)`)
)

// verdict judges a run of a test binary with -test.v by its output and exit status. Unlike go test, it returns an
// error if a test was skipped or if none has run, since the kernel has then not been tested.
func verdict(log string, status int) error {
	skipped := skippedLine.FindStringSubmatch(log)
	switch {
	case status != 0:
		return fmt.Errorf("the tests ended with status %d", status)
	case skipped != nil:
		return fmt.Errorf("%s was skipped", skipped[1])
	case strings.Contains(log, "testing: warning: no tests to run"), !passedLine.MatchString(log):
		return errors.New("the pattern matches no test")
	}
	return nil
}

// summary returns what to show of the output of tests that have passed: all of it, or only their names and times.
func summary(log string, verbose bool) string {
	if verbose {
		return log
	}
	return strings.ReplaceAll(strings.Join(passedLine.FindAllString(log, -1), "\n"), "--- PASS:", "passed in the machine:")
}

func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		log    string
		status int
		want   string
	}{
		"passed":             {"=== RUN   TestA\n--- PASS: TestA (0.10s)\nPASS\n", 0, "<nil>"},
		"failed":             {"--- PASS: TestA (0.10s)\n--- FAIL: TestB (0.10s)\nFAIL\n", 1, "the tests ended with status 1"},
		"killed":             {"--- PASS: TestA (0.10s)\n", 137, "the tests ended with status 137"},
		"skipped subtest":    {"--- PASS: TestA (0.10s)\n    --- SKIP: TestA/b (0.00s)\nPASS\n", 0, "TestA/b was skipped"},
		"no test matches":    {"testing: warning: no tests to run\nPASS\n", 0, "the pattern matches no test"},
		"no subtest matches": {"--- PASS: TestA (0.00s)\ntesting: warning: no tests to run\nPASS\n", 0, "the pattern matches no test"},
		"no output":          {"", 0, "the pattern matches no test"},
	} {
		if got := fmt.Sprint(verdict(c.log, c.status)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
