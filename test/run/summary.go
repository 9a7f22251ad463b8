// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The files in a run's folder.
const (
	resultsFile   = "results.tsv"   // the outcome and duration of every test, and the processor time of its daemons
	costsFile     = "processor.tsv" // the processor time of each part
	scenariosFile = "scenarios.tsv" // the stacks of each scenario, if the whole suite has passed
)

// printedCosts is the number of parts whose processor time the summary has.
const printedCosts = 10

// summarize prints the costs, the scenarios, the skipped tests, the failures and the totals. It returns an error unless the
// run has passed. jobsErr is the error of the jobs themselves.
func (rn *runner) summarize(jobsErr error) error {
	errs := []error{jobsErr, rn.save()}
	fmt.Println("\nMost processor time:")
	for _, part := range rn.partsByCost()[:min(printedCosts, len(rn.costs))] {
		fmt.Printf("%6.0f s  %s\n", rn.costs[part].Seconds(), part)
	}
	fmt.Print(countScenarios(rn.scenarios()))
	for _, p := range rn.suite.passes {
		for _, r := range rn.results[p.name].all {
			if r.outcome == skipped && r.name != "" {
				fmt.Printf("SKIP %s %s: %s\n", r.pkg, r.name, strings.TrimSpace(excerpt(r.output)))
			}
		}
	}
	failures, err := rn.printFailures()
	errs = append(errs, err)
	fmt.Printf("\n%d passed, %d failed, %d skipped\n", rn.count(passed), failures, rn.count(skipped))
	switch {
	case failures > 0:
		errs = append(errs, errors.New("tests have failed, see above"))
	case rn.count(passed) == 0:
		errs = append(errs, fmt.Errorf("no test has run with PKG=%q and RUN=%q", rn.pkg, rn.request.run))
	}
	if err := errors.Join(errs...); err != nil || rn.pkg != "" || rn.request.run != "" {
		return err
	}
	return os.WriteFile(filepath.Join(rn.logs, scenariosFile), []byte(rn.scenarios()), 0o644)
}

// printFailures prints the failures of all passes, saves their whole output, and returns their number.
func (rn *runner) printFailures() (count int, err error) {
	for _, p := range rn.suite.passes {
		for _, f := range rn.results[p.name].failures() {
			count++
			fmt.Printf("\n%s", f.describe(rn.logsOf(p), rn.suite.target))
			err = errors.Join(err, f.save(rn.logsOf(p)))
		}
	}
	return count, err
}

// partsByCost returns the parts of the run, beginning with the one that has taken the most processor time.
func (rn *runner) partsByCost() []string {
	return slices.SortedFunc(maps.Keys(rn.costs), func(a, b string) int { return cmp.Compare(rn.costs[b], rn.costs[a]) })
}

// scenarios returns the contents of scenariosFile.
func (rn *runner) scenarios() string {
	var table strings.Builder
	for _, p := range rn.suite.passes {
		table.WriteString(rn.results[p.name].scenarios())
	}
	return table.String()
}

// save writes resultsFile and costsFile.
func (rn *runner) save() error {
	outcomes := []byte("package\ttest\toutcome\tseconds\tconfiguration\tprocessor seconds of daemons\n")
	for _, p := range rn.suite.passes {
		outcomes = append(outcomes, rn.results[p.name].table(p.name)...)
	}
	costs := []byte("part\tseconds\n")
	for _, part := range rn.partsByCost() {
		costs = fmt.Appendf(costs, "%s\t%.1f\n", part, rn.costs[part].Seconds())
	}
	return errors.Join(
		os.WriteFile(filepath.Join(rn.logs, resultsFile), outcomes, 0o644),
		os.WriteFile(filepath.Join(rn.logs, costsFile), costs, 0o644),
	)
}
