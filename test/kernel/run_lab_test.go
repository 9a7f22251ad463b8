//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// checkout is the root of the checkout, seen from this package.
const checkout = "../.."

// programs are what runs in the machine and has to be compiled on the host.
type programs struct {
	// commands is the folder with the product's commands.
	commands string
	// tests maps a package to its compiled tests.
	tests map[string]string
	// tools are the folders with CNI plugins, in the form of PATH.
	tools string
}

// compile compiles the product's commands and the packages of the cases. It leaves out the race detector, which is
// too slow for an emulator.
func compile(t *testing.T, cases []testCase) programs {
	t.Helper()
	t.Setenv("CGO_ENABLED", "0")
	p := programs{commands: t.TempDir(), tests: map[string]string{}}
	for _, c := range cases {
		if p.tests[c.pkg] != "" {
			continue
		}
		p.tests[c.pkg] = filepath.Join(t.TempDir(), filepath.Base(c.pkg)+".test")
		output(t, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-tags=lab,kernel,"+testenv.Tags, "-o", p.tests[c.pkg], c.pkg)
		if _, err := os.Stat(p.tests[c.pkg]); err != nil {
			t.Fatalf("the package %s has no tests: %v", c.pkg, err)
		}
	}
	if err := site.Build(t.Context(), p.commands); err != nil {
		t.Fatal(err)
	}
	return p
}

// output runs a command at the root of the checkout, and returns what it prints. The test fails if the command does.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = checkout, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// runCases boots a machine with a version of Linux, and runs each case in it as a subtest.
func runCases(t *testing.T, version string, p programs, cases []testCase) {
	if len(cases) == 0 {
		t.Fatalf("none of the chosen cases can run on Linux %s; choose a newer one with KERNEL", version)
	}
	m := startMachine(t, version)
	for _, c := range cases {
		var broken error
		t.Run(c.name, func(t *testing.T) {
			if c.ovn != "" {
				testenv.ReportStack(t, c.ovn, "directory", "kernel")
			}
			script, err := p.script(c, m.share)
			if err != nil {
				t.Fatal(err)
			}
			log, status, err := m.run(script)
			broken = err
			if err == nil {
				err = verdict(log, status)
			}
			if err != nil {
				// The shared folder goes with the test. Its logs are then where the machine's are kept.
				log = strings.ReplaceAll(log, testenv.KeptLogs+m.share+"/", "among the machine's logs, the lab's are in ")
				t.Fatalf("%s on Linux %s: %v\n%s", c.pkg, m.release, err, log)
			}
			t.Log(summary(log, c.verbose))
		})
		if broken != nil {
			t.Fatal("the machine has ended, so the remaining cases have not run")
		}
	}
}

// startMachine boots a machine for a test. If the test fails, the logs of the machine and of its labs are kept.
func startMachine(t *testing.T, version string) *machine {
	t.Helper()
	qemu := output(t, "test/qemu.sh")
	kernel := output(t, "test/kernel.sh", version)
	testenv.TakeSlot(t)
	share, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { testenv.KeepLogs(t, share) })
	m, err := boot(beforeDeadline(t), qemu, kernel, share)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { t.Logf("Linux %s took %v of processor time", m.release, m.stop().Round(time.Second)) })
	if !strings.HasPrefix(m.release, version+".") {
		t.Fatalf("the machine runs Linux %s, want %s", m.release, version)
	}
	return m
}

// beforeDeadline returns a context that ends shortly before go test gives up, so that a machine that hangs is
// reported with its logs.
func beforeDeadline(t *testing.T) context.Context {
	deadline, ok := t.Deadline()
	if !ok {
		return t.Context()
	}
	ctx, cancel := context.WithDeadlineCause(t.Context(), deadline.Add(-10*time.Second), errors.New("the time of go test is up"))
	t.Cleanup(cancel)
	return ctx
}

// script returns the shell script that runs a case in the machine. Labs that fail keep their logs in share.
func (p programs) script(c testCase, share string) (string, error) {
	folder, err := filepath.Abs(filepath.Join(checkout, c.pkg))
	if err != nil {
		return "", err
	}
	var b strings.Builder
	export := func(name, value string) { fmt.Fprintf(&b, "export %s=%s\n", name, quote(value)) }
	// These say where the host has programs and caches, and which OVN and seed the user has chosen.
	for _, name := range []string{"PATH", "HOME", "XDG_CACHE_HOME", lab.OVNEnv, "SEED"} {
		export(name, os.Getenv(name))
	}
	export("TMPDIR", "/run")
	export(lab.DatapathEnv, "kernel")
	export(site.BinEnv, p.commands)
	export(kube.ToolsEnv, p.tools)
	export(testenv.LogsEnv, share)
	// A test with a lab leaves the machine's namespaces, but inherits this file descriptor.
	b.WriteString("exec 9</proc/self/ns/net\n")
	export(testenv.MachineNetnsEnv, "/proc/self/fd/9")
	fmt.Fprintf(&b, "cd %s\n", quote(folder))
	fmt.Fprintf(&b, "exec %s -test.v -test.timeout 15m -test.run %s\n", quote(p.tests[c.pkg]), quote(c.pattern))
	return b.String(), nil
}
