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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// testTimeout limits the tests of one package, including their wait for slots.
const testTimeout = 4 * time.Hour

// goCommand returns a command of the go tool in a module's folder. When ctx ends, the command and the test programs
// that it has started are interrupted, as by Ctrl-C in a terminal.
func goCommand(ctx context.Context, module string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = module
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

// A listedPackage is the part of go list's output that the runner uses.
type listedPackage struct {
	ImportPath, Dir                          string
	GoFiles, TestGoFiles, XTestGoFiles, Deps []string
}

// listPackages returns the packages of a module that have tests. The working directory must be the repository's root.
func listPackages(ctx context.Context, module string) ([]*testPackage, error) {
	const fields = "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles,Deps"
	out, err := goCommand(ctx, module, "list", "-e", fields, "-tags=lab,"+testenv.Tags, "./...").Output()
	if err != nil {
		return nil, commandError("list the packages of "+module, err)
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	var packages []*testPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var listed listedPackage
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("list the packages of %s: %w", module, err)
		}
		testFiles := slices.Concat(listed.TestGoFiles, listed.XTestGoFiles)
		if len(testFiles) == 0 {
			continue
		}
		folder, err := filepath.Rel(root, listed.Dir)
		if err != nil {
			return nil, err
		}
		pkg := &testPackage{importPath: listed.ImportPath, module: module, folder: localPath(folder), dependencies: len(listed.Deps)}
		if err := pkg.read(os.DirFS(root), slices.Concat(listed.GoFiles, testFiles)); err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

// command returns a command of the go tool for the job's packages, in the configuration of its pass.
func (j job) command(ctx context.Context, args ...string) *exec.Cmd {
	tags := testenv.Tags
	if !j.pass.unit {
		tags += ",lab"
	}
	args = append(args, "-tags="+tags)
	cgo := "CGO_ENABLED=0"
	if j.pass.race {
		args = append(args, "-race")
		cgo = "CGO_ENABLED=1"
	}
	for _, pkg := range j.packages {
		args = append(args, pkg.importPath)
	}
	cmd := goCommand(ctx, j.packages[0].module, args...)
	cmd.Env = slices.Concat(cmd.Environ(), []string{cgo}, j.pass.env)
	return cmd
}

// folderOf returns the folder of one of the job's packages.
func (j job) folderOf(importPath string) string {
	for _, pkg := range j.packages {
		if pkg.importPath == importPath {
			return pkg.folder
		}
	}
	return importPath
}

var errCompile = errors.New("the tests don't compile")

// compile compiles a job's packages and their tests, and returns the processor time that this took.
func compile(ctx context.Context, j job) (time.Duration, error) {
	cmd := j.command(ctx, "list", "-export", "-test")
	if _, err := cmd.Output(); err != nil {
		return 0, fmt.Errorf("%w: %w", errCompile, commandError("go list", err))
	}
	return processorTime(cmd), nil
}

// processorTime returns the processor time of a command that has ended, and of all processes that it has waited for.
func processorTime(cmd *exec.Cmd) time.Duration {
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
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

// runTests runs a job, records its events, and returns its processor time. Failed tests are no error here, since the events
// report them.
func runTests(ctx context.Context, j job, env []string, record func(event)) (time.Duration, error) {
	cmd := j.command(ctx, append([]string{"test", "-json", "-vet=off", "-timeout=" + testTimeout.String()}, j.flags...)...)
	cmd.Env = append(cmd.Env, env...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	failed := forwardEvents(out, record)
	if err := cmd.Wait(); err != nil && !failed {
		return 0, fmt.Errorf("go test in %s: %w\n%s", cmd.Dir, err, &complaints)
	}
	return processorTime(cmd), nil
}

// forwardEvents records the events in go test's output, and reports whether one of them is a failure. Lines that belong
// to no package, such as the linker's errors, are printed.
func forwardEvents(out io.Reader, record func(event)) (failed bool) {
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
		record(e)
	}
}
