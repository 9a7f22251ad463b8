// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// The limits of what a failure prints. Its whole output is in a file.
const (
	headLines = 6
	tailLines = 12
	// assertionLines are printed of the beginning of the last message, where a long one says what has failed.
	assertionLines = 16
	lineLength     = 400
)

// A failure is a failed top-level test, or a package that has crashed.
type failure struct {
	pkg, test string
	output    []string // of the test and its failed subtests
}

// failures returns the failures so far.
func (rs *results) failures() []failure {
	var failures []failure
	for _, r := range rs.all {
		if r.outcome != failed || r.name != r.topLevel() {
			continue
		}
		if r.name == "" && rs.isExplainedByTests(r.pkg) {
			continue
		}
		failures = append(failures, rs.failureOf(r))
	}
	return failures
}

// isExplainedByTests reports whether the failure of a package is none of its own. That is so if a failed test has
// crashed the program, or if a test has failed and the program has run all tests to their end.
func (rs *results) isExplainedByTests(pkg string) bool {
	hasFailure := false
	endedEarly := false
	for _, r := range rs.all {
		if r.pkg != pkg {
			continue
		}
		isFailure := r.isTopLevelTest() && r.outcome == failed
		crashed := crashLine(r.output) >= 0
		if isFailure && slices.ContainsFunc(r.output, isPanic) {
			return true
		}
		hasFailure = hasFailure || isFailure
		endedEarly = endedEarly || r.outcome == "" || crashed && (r.name == "" || r.outcome != failed)
	}
	return hasFailure && !endedEarly
}

// failureOf collects the output of a failed top-level test and its failed subtests. For a package, it collects that of
// the unfinished tests and their failed subtests, and any crash: go test attributes one to whichever test printed last.
func (rs *results) failureOf(top *result) failure {
	f := failure{pkg: top.pkg, test: top.name, output: slices.Clone(top.output)}
	for _, r := range rs.all {
		if r == top || r.pkg != top.pkg || len(r.output) == 0 {
			continue
		}
		if rs.belongsTo(r, top) {
			f.output = append(f.output, r.name+":\n")
			f.output = append(f.output, r.output...)
		}
	}
	return f
}

// belongsTo reports whether the output of r is part of the failure of top, which is in the same package.
func (rs *results) belongsTo(r, top *result) bool {
	if top.name != "" {
		return r.topLevel() == top.name && r.outcome == failed
	}
	if crashLine(r.output) >= 0 {
		return true
	}
	parent := rs.byName[[2]string{r.pkg, r.topLevel()}]
	return r.outcome != passed && (parent == nil || parent.outcome == "")
}

// crashLine returns the index of the line with which the runtime begins to report a crash or a data race, or -1.
func crashLine(lines []string) int {
	return slices.IndexFunc(lines, func(line string) bool {
		return isPanic(line) || strings.HasPrefix(line, "WARNING: DATA RACE")
	})
}

// isPanic reports whether a line begins the runtime's report of an error that ends the program.
func isPanic(line string) bool {
	return strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ")
}

// raceInLogLine returns the index of the line that begins the report of a data race in a daemon's log, which a test has quoted
// and so indented, or -1.
func raceInLogLine(lines []string) int {
	return slices.IndexFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "WARNING: DATA RACE" })
}

// excerpt returns the lines of a test's output that most likely have its assertion, indented.
func excerpt(output []string) string {
	lines := slices.DeleteFunc(slices.Clone(output), func(line string) bool { return strings.Contains(line, testenv.KeptLogs) })
	crash := crashLine(lines)
	if crash < 0 {
		crash = raceInLogLine(lines)
	}
	if crash >= 0 {
		lines = lines[crash:min(len(lines), crash+headLines+tailLines)]
	} else {
		lines = abridge(lines)
	}
	var b strings.Builder
	for _, line := range lines {
		line = strings.TrimSuffix(line, "\n")
		if len(line) > lineLength {
			line = strings.ToValidUTF8(line[:lineLength], "") + " ..."
		}
		fmt.Fprintf(&b, "  %s\n", line)
	}
	return b.String()
}

// messageStart matches the first line of a message of t.Log or t.Error. The testing package indents further lines more.
var messageStart = regexp.MustCompile(`^    [\w.-]+\.go:\d+: `)

// abridge keeps the first and the last lines of an output, and the beginning of its last message.
func abridge(lines []string) []string {
	lastMessage := len(lines)
	for i, line := range lines {
		if messageStart.MatchString(line) {
			lastMessage = i
		}
	}
	var kept []string
	omitted := 0
	for i, line := range lines {
		isAssertion := i >= lastMessage && i < lastMessage+assertionLines
		if i >= headLines && i < len(lines)-tailLines && !isAssertion {
			omitted++
			continue
		}
		if omitted > 0 {
			kept = append(kept, fmt.Sprintf("... %d more lines are in %s ...", omitted, outputFile))
			omitted = 0
		}
		kept = append(kept, line)
	}
	return kept
}

// outputFile is the file, in a failure's folder, with its whole output.
const outputFile = "output.txt"

// folder returns where below the run's folder the failure's logs are.
func (f failure) folder(logs string) string {
	if f.test == "" {
		return testenv.LogFolder(logs, strings.TrimPrefix(f.pkg, "./"))
	}
	return testenv.LogFolder(logs, f.test)
}

// repeat returns the command that runs the failed test again.
func (f failure) repeat(target string) string {
	command := fmt.Sprintf("make %s PKG=%s", target, f.pkg)
	if f.test == "" {
		return command
	}
	return fmt.Sprintf("%s RUN='^%s$'", command, f.test)
}

// describe returns the assertion, the command that repeats it, and the path of the logs.
func (f failure) describe(logs, target string) string {
	title := strings.TrimSpace("FAIL " + f.pkg + " " + f.test)
	return fmt.Sprintf("%s\n%s  repeat: %s\n  logs:   %s\n", title, excerpt(f.output), f.repeat(target), f.folder(logs))
}

// save writes the failure's whole output into its folder.
func (f failure) save(logs string) error {
	folder := f.folder(logs)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, outputFile), []byte(strings.Join(f.output, "")), 0o644)
}
