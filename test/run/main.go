// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command run runs suites of tests for the Makefile, from the root of the repository.
//
//	run [-pkg FOLDER] [-run PATTERN] [-labs N] [-logs FOLDER] TARGET
//	run [-logs FOLDER] summary
//
// It limits the number of labs across all packages, prints progress, and reports each failure in a few lines. The
// Makefile installs what a suite needs. A test declares its traits with testenv.Declare, and suites.go says which traits
// each suite selects. "summary" describes the latest runs of CI's suites together, and fails if they have left
// a right of the daemons unused.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/rights"
)

// The default numbers of labs for each processor. A lab mostly waits for timers.
const (
	labsPerProcessor      = 3
	spareLabsPerProcessor = 6
)

// A labLimit says how many tests may have a lab at the same time.
type labLimit struct {
	always int
	spare  int // further labs, which only start while processors are idle
}

func main() {
	var r request
	flag.StringVar(&r.pkg, "pkg", "", "run only the package in this `folder`")
	flag.StringVar(&r.run, "run", "", "run only the tests that match this `pattern` of go test")
	labs := labLimit{always: labsPerProcessor * runtime.GOMAXPROCS(0), spare: spareLabsPerProcessor * runtime.GOMAXPROCS(0)}
	flag.Func("labs", "the `number` of tests that may have a lab at the same time", func(value string) (err error) {
		labs.spare = 0
		labs.always, err = strconv.Atoi(value)
		return err
	})
	logs := flag.String("logs", "bin/test-logs", "the `folder` below which each run keeps its results and the logs of failed tests")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, r, flag.Arg(0), labs, *logs)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, r request, target string, labs labLimit, logs string) (err error) {
	if target == "summary" {
		return printSummaryOfCI(ctx, logs)
	}
	if labs.always < 1 {
		return fmt.Errorf("LABS=%d is less than 1", labs.always)
	}
	r.suite, err = findSuite(target)
	if err != nil {
		return err
	}
	if r.pkg != "" {
		r.pkg = localPath(r.pkg)
	}
	packages, err := listModules(ctx, r.suite.modules)
	if err != nil {
		return err
	}
	jobs, err := plan(r, packages)
	if err != nil {
		return err
	}

	logs, err = filepath.Abs(filepath.Join(logs, target))
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(logs), os.MkdirAll(logs, 0o755)); err != nil {
		return err
	}
	return newRunner(r, logs).run(ctx, jobs, labs)
}

func printSummaryOfCI(ctx context.Context, logs string) error {
	packages, err := listModules(ctx, modules)
	if err != nil {
		return err
	}
	targets := latestTargetsOfCI(logs)
	summary, err := summarizeCI(logs, targets, packages)
	if err != nil {
		return err
	}
	var passes []string
	for _, target := range targets {
		passes = append(passes, filepath.Join(logs, target, "*"))
	}
	usage, err := rights.Check(os.DirFS("."), passes...)
	fmt.Print(summary, usage)
	return err
}

// listModules returns the packages with tests in several modules.
func listModules(ctx context.Context, modules []string) ([]*testPackage, error) {
	var all []*testPackage
	for _, module := range modules {
		packages, err := listPackages(ctx, module)
		if err != nil {
			return nil, err
		}
		all = append(all, packages...)
	}
	return all, nil
}
