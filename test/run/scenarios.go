// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// scenarios returns a line with the stack, the package and the name of each scenario that has passed.
func (rs *results) scenarios() string {
	var table strings.Builder
	for _, r := range rs.all {
		if r.outcome != passed {
			continue
		}
		for _, stack := range r.stacks {
			fmt.Fprintf(&table, "%s\t%s\t%s\n", stack, r.pkg, scenarioOf(r.name))
		}
	}
	return table.String()
}

// scenarioOf returns the scenario that a test or subtest belongs to. That is its top-level test, unless this runs other
// packages' tests as its subtests, as it does in an emulated machine.
func scenarioOf(test string) string {
	scenario, _, _ := strings.Cut(test[strings.LastIndex(test, "/Test")+1:], "/")
	return scenario
}

// countScenarios describes how many different scenarios each stack has in a table of results.scenarios.
func countScenarios(table string) string {
	counts := map[string]int{}
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(table))) {
		stack, _, _ := strings.Cut(line, "\t")
		counts[stack]++
	}
	if len(counts) == 0 {
		return ""
	}
	var text strings.Builder
	text.WriteString("\nScenarios that passed, by version of OVN, form and datapath:\n")
	for _, stack := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&text, "%6d  %s\n", counts[stack], stack)
	}
	return text.String()
}

// latestTargetsOfCI returns the targets whose latest runs make up CI's tests. "make test-ci" and the three targets that
// it combines can stand in for each other, so the one that has run last decides.
func latestTargetsOfCI(logs string) []string {
	lastRun := func(target string) time.Time {
		info, err := os.Stat(filepath.Join(logs, target))
		if err != nil {
			return time.Time{}
		}
		return info.ModTime()
	}
	parts := []string{"check", "test-scenarios", "test-system"}
	if slices.ContainsFunc(parts, func(part string) bool { return lastRun(part).After(lastRun("test-ci")) }) {
		return append([]string{"test"}, parts...)
	}
	return []string{"test", "test-ci"}
}

// summarizeCI counts the scenarios in the latest runs of some targets together, and names the tests that CI leaves out.
func summarizeCI(logs string, targets []string, packages []*testPackage) (string, error) {
	var tables []byte
	for _, target := range targets {
		table, err := os.ReadFile(filepath.Join(logs, target, scenariosFile))
		if err != nil {
			return "", fmt.Errorf("\"make %s\" must pass first, without PKG and RUN: %w", target, err)
		}
		tables = append(tables, table...)
	}
	var text strings.Builder
	text.WriteString("Left to \"make test-long\":\n")
	for _, pkg := range packages {
		for _, t := range pkg.tests {
			if !slices.ContainsFunc(suites, func(s suite) bool { return s.inCI && s.includes(t) }) {
				fmt.Fprintf(&text, "  %s %s\n", pkg.folder, t.name)
			} else if t.has(testenv.MoreCases) {
				fmt.Fprintf(&text, "  %s %s (further cases)\n", pkg.folder, t.name)
			}
		}
	}
	text.WriteString("  most seeds of the generated tests, and their runs with the race detector\n")
	text.WriteString("  the runs on OVN 25.03 of the scenarios with the trait OlderOVN\n")
	text.WriteString("Left to \"make test-kernel\": the further cases of the kernel datapath.\n")
	return text.String() + countScenarios(string(tables)), nil
}
