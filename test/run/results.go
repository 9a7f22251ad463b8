// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// The outcomes of a test have the names of go test's actions.
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

// A result is what is known of a test, a subtest, or a package as a whole.
type result struct {
	pkg, name string // name is "" for a package
	outcome   string // "" until it has ended
	waiting   bool   // it waits for its turn or for a slot
	began     time.Time
	took      time.Duration
	processor time.Duration // the sum of its own and its subtests' values of testenv.ProcessorAttr
	output    []string
	stacks    []string // the values of testenv.StackAttr
}

// topLevel returns the name of the test that a subtest belongs to.
func (r *result) topLevel() string {
	name, _, _ := strings.Cut(r.name, "/")
	return name
}

// isTopLevelTest reports whether r is a test, and neither a subtest nor a package.
func (r *result) isTopLevelTest() bool { return r.name != "" && r.name == r.topLevel() }

// results collects the events of a pass.
type results struct {
	hasTools bool      // the tests may run the programs of test/tools
	all      []*result // in the order of their starts
	byName   map[[2]string]*result
}

// framing matches the lines that go test prints around a test's own output.
var framing = regexp.MustCompile(`^(=== [A-Z]+ |\s*--- (PASS|FAIL|SKIP): |(PASS|FAIL)$|(ok  |FAIL|\?   )\t)`)

func (rs *results) get(pkg, name string) *result {
	key := [2]string{pkg, name}
	if rs.byName == nil {
		rs.byName = map[[2]string]*result{}
	}
	if rs.byName[key] == nil {
		rs.byName[key] = &result{pkg: pkg, name: name}
		rs.all = append(rs.all, rs.byName[key])
	}
	return rs.byName[key]
}

// add records an event of a package, and returns the result that it belongs to.
func (rs *results) add(pkg string, e event) *result {
	r := rs.get(pkg, e.Test)
	switch e.Action {
	case "start", "run", "cont":
		r.began = e.Time
		r.waiting = false
	case "pause":
		r.waiting = true
	case "attr":
		rs.addAttribute(r, e)
	case "output":
		r.addOutput(e.Output)
	case passed, failed, skipped:
		r.took = e.Time.Sub(r.began)
		// With -count=N, a later pass must not hide a failure.
		if r.outcome != failed {
			r.outcome = e.Action
		}
	}
	return r
}

// addOutput appends text to the output. go test sends a long line in several pieces.
func (r *result) addOutput(text string) {
	last := len(r.output) - 1
	switch {
	case last >= 0 && !strings.HasSuffix(r.output[last], "\n"):
		r.output[last] += text
	case !framing.MatchString(strings.TrimSuffix(text, "\n")):
		r.output = append(r.output, text)
	}
}

func (rs *results) addAttribute(r *result, e event) {
	switch e.Key {
	case testenv.SlotAttr:
		r.waiting = e.Value == testenv.SlotWaiting
		r.began = e.Time
	case testenv.ToolsAttr:
		if !rs.hasTools {
			rs.fail(r.pkg, r.topLevel(), `The test runs programs of test/tools, which "make test" doesn't install. It needs the build tag lab, and "make check".`)
		}
	case testenv.StackAttr:
		r.stacks = append(r.stacks, e.Value)
	case testenv.ProcessorAttr:
		used, err := time.ParseDuration(e.Value)
		if err != nil {
			rs.fail(r.pkg, r.topLevel(), fmt.Sprintf("The attribute %s is no duration: %v", e.Key, err))
		}
		r.processor += used
		if !r.isTopLevelTest() {
			rs.get(r.pkg, r.topLevel()).processor += used
		}
	}
}

// fail marks a test as failed for a reason that the runner has found.
func (rs *results) fail(pkg, test, reason string) {
	r := rs.get(pkg, test)
	if r.outcome != failed {
		r.output = append(r.output, reason+"\n")
	}
	r.outcome = failed
}

// count returns the number of top-level tests with an outcome.
func (rs *results) count(outcome string) int {
	n := 0
	for _, r := range rs.all {
		if r.outcome == outcome && r.isTopLevelTest() {
			n++
		}
	}
	return n
}

// running returns the tests that are at work. It leaves out those that only wait for their subtests.
func (rs *results) running() []*result {
	var unfinished []*result
	parents := map[[2]string]bool{}
	for _, r := range rs.all {
		if r.outcome != "" || r.name == "" || rs.get(r.pkg, "").outcome != "" {
			continue
		}
		unfinished = append(unfinished, r)
		if end := strings.LastIndex(r.name, "/"); end >= 0 {
			parents[[2]string{r.pkg, r.name[:end]}] = true
		}
	}
	return slices.DeleteFunc(unfinished, func(r *result) bool { return r.waiting || parents[[2]string{r.pkg, r.name}] })
}

// table returns a line for each test, subtest and package, with its outcome, its duration, the pass, and the processor
// time of its daemons.
func (rs *results) table(pass string) string {
	var lines []string
	for _, r := range rs.all {
		lines = append(lines, fmt.Sprintf("%s\t%s\t%s\t%.1f\t%s\t%.1f\n",
			r.pkg, r.name, cmp.Or(r.outcome, "unfinished"), r.took.Seconds(), pass, r.processor.Seconds()))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
