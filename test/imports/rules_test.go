// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestRulesCanMatch checks the rules themselves. One with a misspelt or outdated path would pass for ever.
func TestRulesCanMatch(t *testing.T) {
	for _, fault := range deadRules(list(t), allowed, forbidden) {
		t.Error(fault)
	}
}

// TestDeadRulesAreFound checks that each kind of dead rule is reported, and that a sound rule is not.
func TestDeadRulesAreFound(t *testing.T) {
	packages := []pkg{
		{ImportPath: module + "a", Deps: []string{"example.org/library/client"}},
		{ImportPath: module + "a/internal/b"},
		{ImportPath: module + "c/d"},
		{ImportPath: module + topology},
	}
	type rules = map[string][]string
	for name, test := range map[string]struct {
		allowed, forbidden rules
		faults             int
	}{
		"sound rules":                       {rules{"a": {"a/internal/b"}, "c": {"a"}}, rules{"c/d": {"example.org/", module + "a"}}, 0},
		"rule for no package":               {rules{"gone": {}}, nil, 1},
		"allowed package is missing":        {rules{"a": {"gone"}}, nil, 1},
		"allowed package is a folder":       {rules{"a": {"c"}}, nil, 1},
		"allowed package is out of reach":   {rules{"c": {"a/internal/b"}}, nil, 1},
		"allowed package counts as podnet":  {rules{"a": {topology}}, nil, 1},
		"ban for a folder":                  {nil, rules{"c": {"example.org/"}}, 1},
		"ban lacks the path of this module": {nil, rules{"a": {"c/d"}}, 1},
	} {
		if got := deadRules(packages, test.allowed, test.forbidden); len(got) != test.faults {
			t.Errorf("%s: got %q, want %d faults", name, got, test.faults)
		}
	}
}

// deadRules describes each rule and each entry that can match none of the packages.
func deadRules(packages []pkg, allowed, forbidden map[string][]string) []string {
	var names, paths []string
	for _, p := range packages {
		names = append(names, strings.TrimPrefix(p.ImportPath, module))
		paths = append(paths, p.ImportPath)
		paths = append(paths, p.Deps...)
	}
	var faults []string
	for rule, entries := range allowed {
		if !slices.ContainsFunc(names, func(name string) bool { return isWithin(name, rule) }) {
			faults = append(faults, fmt.Sprintf("allowed[%q]: there is no package in or below this folder", rule))
		}
		for _, entry := range entries {
			owner, _, internal := strings.Cut(entry, "/internal/")
			switch {
			case !slices.Contains(names, entry):
				faults = append(faults, fmt.Sprintf("allowed[%q]: there is no package %s", rule, entry))
			case entry == topology:
				faults = append(faults, fmt.Sprintf("allowed[%q]: an import of %s counts as one of podnet", rule, entry))
			case internal && !isWithin(rule, owner):
				faults = append(faults, fmt.Sprintf("allowed[%q]: Go lets only %s import %s", rule, owner, entry))
			}
		}
	}
	for rule, prefixes := range forbidden {
		if !slices.Contains(names, rule) {
			faults = append(faults, fmt.Sprintf("forbidden[%q]: there is no such package", rule))
		}
		for _, prefix := range prefixes {
			used := slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, prefix) })
			if !used && !canBeImported(prefix) {
				faults = append(faults, fmt.Sprintf("forbidden[%q]: no package's full path starts with %s", rule, prefix))
			}
		}
	}
	slices.Sort(faults)
	return faults
}

// isWithin reports whether a path is a folder or below it.
func isWithin(path, folder string) bool { return strings.HasPrefix(path+"/", folder+"/") }

// canBeImported reports whether a required module has a package, which nothing here needs to import.
func canBeImported(path string) bool { return exec.Command("go", "list", "-find", path).Run() == nil }
