// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// testTimeout limits the tests of one package.
const testTimeout = 60 * time.Minute

// goCommand returns a command of the go tool in a module's folder. When ctx ends, the command and the test programs
// that it has started are interrupted, as by Ctrl-C in a terminal.
func goCommand(ctx context.Context, module string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = module
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

// listPackages returns the packages of a module that have tests, given the arguments of go list that select them. It
// maps each import path to the package's folder in the repository.
func listPackages(ctx context.Context, module string, selection []string) (map[string]string, error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}"
	cmd := goCommand(ctx, module, append([]string{"list", "-e", "-f", format}, selection...)...)
	out, err := cmd.Output()
	if err != nil {
		return nil, commandError("list the packages of "+module, err)
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	folders := map[string]string{}
	for line := range strings.Lines(string(out)) {
		importPath, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		folder, err := filepath.Rel(root, dir)
		if err != nil {
			return nil, err
		}
		folders[importPath] = localPath(folder)
	}
	return folders, nil
}

// compile compiles a job's packages and their tests. Jobs run side by side afterwards, and would otherwise each compile
// the packages that they share.
func compile(ctx context.Context, j job) error {
	cmd := goCommand(ctx, j.module, slices.Concat([]string{"list", "-export", "-test"}, j.build, j.patterns())...)
	if _, err := cmd.Output(); err != nil {
		return commandError("compile the tests", err)
	}
	return nil
}

// patterns returns the job's packages relative to its module.
func (j job) patterns() []string {
	var patterns []string
	for _, pkg := range j.packages {
		patterns = append(patterns, "."+strings.TrimPrefix(pkg, j.module))
	}
	return patterns
}

// commandError adds what a command has written to standard error to the error of its Output.
func commandError(what string, err error) error {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return fmt.Errorf("%s: %w", what, err)
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(string(exit.Stderr))), func(line string) bool {
		return strings.HasPrefix(line, "go: downloading ")
	})
	return fmt.Errorf("%s: %w\n%s", what, err, strings.Join(lines, ""))
}

// An event is a line of go test -json. See go doc test2json.
type event struct {
	Time          time.Time
	Action        string
	Package, Test string
	Output        string
	Key, Value    string // of the action attr
}

// runTests runs a job and sends its events. Failed tests are no error here, since the events tell of them.
func runTests(ctx context.Context, j job, env []string, events chan<- event) error {
	args := slices.Concat([]string{"test", "-json", "-vet=off", "-timeout=" + testTimeout.String()}, j.build, j.flags, j.patterns())
	cmd := goCommand(ctx, j.module, args...)
	cmd.Env = slices.Concat(cmd.Environ(), env, j.env)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	failed := forwardEvents(out, events)
	if err := cmd.Wait(); err != nil && !failed {
		return fmt.Errorf("go test in %s: %w\n%s", j.module, err, &complaints)
	}
	return nil
}

// forwardEvents sends the events in go test's output, and reports whether one of them is a failure. Lines that belong
// to no package, such as the linker's errors, are printed.
func forwardEvents(out io.Reader, events chan<- event) (failed bool) {
	lines := bufio.NewReader(out)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return failed
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e.Output = string(line)
		}
		if e.Package == "" {
			fmt.Print(e.Output)
			continue
		}
		failed = failed || e.Action == "fail"
		events <- e
	}
}
