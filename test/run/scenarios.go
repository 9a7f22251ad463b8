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

// summarizeCI counts the scenarios in the latest runs of CI's suites together, and names the tests that CI leaves out.
func summarizeCI(logs string, packages []*testPackage) (string, error) {
	var tables []byte
	for _, s := range suites {
		if !s.inCI {
			continue
		}
		table, err := os.ReadFile(filepath.Join(logs, s.target, scenariosFile))
		if err != nil {
			return "", fmt.Errorf("\"make %s\" must pass first, without PKG and RUN: %w", s.target, err)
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
	text.WriteString("Left to \"make test-kernel\": the further cases of the kernel datapath.\n")
	return text.String() + countScenarios(string(tables)), nil
}
