// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// progressInterval is the time between two lines of progress.
const progressInterval = 20 * time.Second

// packagesPerProcessor is how many jobs of the packageLane run at a time for each processor.
const packagesPerProcessor = 2

// A runner runs a request's jobs.
type runner struct {
	request
	logs  string // the run's folder
	began time.Time

	mu        sync.Mutex          // guards the fields below while jobs run
	results   map[string]*results // by the name of the pass
	costs     map[string]time.Duration
	compiling bool
}

func newRunner(r request, logs string) *runner {
	rn := &runner{request: r, logs: logs, began: time.Now(), results: map[string]*results{}, costs: map[string]time.Duration{}, compiling: true}
	for _, p := range r.suite.passes {
		rn.results[p.name] = &results{hasTools: r.suite.hasTools && !p.unit}
	}
	return rn
}

// run runs the jobs, and prints the progress and the summary.
func (rn *runner) run(ctx context.Context, jobs []job, labs labLimit) error {
	slots, err := os.MkdirTemp(rn.logs, "slots")
	if err != nil {
		return err
	}
	defer os.RemoveAll(slots)
	if err := errors.Join(testenv.MakeSlots(slots, labs.always), testenv.MakeSpareSlots(slots, labs.spare)); err != nil {
		return err
	}

	fmt.Println("compiling and running the tests ...")
	done := make(chan error)
	go func() { done <- rn.runJobs(ctx, jobs, slots) }()
	err = rn.printProgressUntil(done)
	if ctx.Err() != nil {
		_, err := rn.printFailures()
		return errors.Join(fmt.Errorf("the run was interrupted; %s lists the unfinished tests", filepath.Join(rn.logs, resultsFile)), err, rn.save())
	}
	if errors.Is(err, errCompile) {
		return err
	}
	return rn.summarize(err)
}

// runJobs compiles one job after the other, so that no package is compiled twice. A job runs as soon as it is compiled and
// its lane has room. If one doesn't compile, the others are interrupted.
func (rn *runner) runJobs(ctx context.Context, jobs []job, slots string) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	lanes := map[lane]chan struct{}{
		unitLane:     make(chan struct{}, 1),
		scenarioLane: make(chan struct{}, len(jobs)),
		packageLane:  make(chan struct{}, packagesPerProcessor*runtime.GOMAXPROCS(0)),
	}
	var group sync.WaitGroup
	errs := make([]error, len(jobs))
	for i, j := range jobs {
		cost, err := compile(ctx, j)
		rn.addCost(fmt.Sprintf("compiling (%s)", j.pass.name), cost)
		if err != nil {
			interrupt()
			group.Wait()
			return err
		}
		group.Go(func() {
			lanes[j.lane] <- struct{}{}
			defer func() { <-lanes[j.lane] }()
			errs[i] = rn.runJob(ctx, j, slots)
		})
	}
	rn.mu.Lock()
	rn.compiling = false
	rn.mu.Unlock()
	group.Wait()
	return errors.Join(errs...)
}

func (rn *runner) runJob(ctx context.Context, j job, slots string) error {
	env := []string{testenv.SlotsEnv + "=" + slots, testenv.LogsEnv + "=" + rn.logsOf(j.pass)}
	cost, err := runTests(ctx, j, env, func(e event) {
		// The tests that an interruption ends are unfinished, and haven't failed.
		if ctx.Err() == nil {
			rn.record(j, e)
		}
	})
	if j.pass.unit {
		rn.addCost("unit tests", cost)
	} else {
		rn.addCost(fmt.Sprintf("%s (%s)", j.packages[0].folder, j.pass.name), cost)
	}
	return err
}

// addCost adds to the processor time of a part of the run.
func (rn *runner) addCost(part string, cost time.Duration) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	rn.costs[part] += cost
}

func (rn *runner) logsOf(p pass) string { return filepath.Join(rn.logs, p.name) }

// record adds an event to the results. It announces a failed test at once, and saves its output.
func (rn *runner) record(j job, e event) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	rs := rn.results[j.pass.name]
	r := rs.add(j.folderOf(e.Package), e)
	if e.Action != failed || !r.isTopLevelTest() {
		return
	}
	f := rs.failureOf(r)
	if err := f.save(rn.logsOf(j.pass)); err != nil {
		fmt.Println(err)
	}
	rn.printf("%s %s has failed; its logs are in %s", r.pkg, r.name, f.folder(rn.logsOf(j.pass)))
}

func (rn *runner) printf(format string, args ...any) {
	fmt.Printf("%6v  %s\n", time.Since(rn.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// printProgressUntil prints the progress until it receives the jobs' error, which it returns.
func (rn *runner) printProgressUntil(done <-chan error) error {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			rn.printProgress()
		case err := <-done:
			return err
		}
	}
}

func (rn *runner) printProgress() {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	progress := fmt.Sprintf("%d passed, %d failed so far", rn.count(passed), rn.count(failed))
	var running []*result
	for _, rs := range rn.results {
		running = append(running, rs.running()...)
	}
	if len(running) > 0 {
		oldest := slices.MinFunc(running, func(a, b *result) int { return a.began.Compare(b.began) })
		progress += fmt.Sprintf("; running %d, the oldest is %s %s", len(running), oldest.pkg, oldest.name)
	}
	if rn.compiling {
		progress += "; still compiling others"
	}
	rn.printf("%s", progress)
}

// count returns the number of top-level tests with an outcome, in all passes.
func (rn *runner) count(outcome string) int {
	n := 0
	for _, rs := range rn.results {
		n += rs.count(outcome)
	}
	return n
}
