// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package session

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// asBenchmark, as its first argument, makes the test binary a benchmark whose parts fail.
const asBenchmark = "benchmark"

func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != asBenchmark {
		os.Exit(m.Run())
	}
	var s Session
	flags := flag.NewFlagSet(asBenchmark, flag.ExitOnError)
	s.AddFlags(flags)
	flags.Parse(os.Args[2:])
	if err := s.Run(faultyParts(), flags.Args()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func faultyParts() []Part {
	// Each has a daemon, whose log is in the private /run and is removed when the part returns.
	part := func(name string, measure func() error) Part {
		return Part{Name: name, Measure: func(context.Context) error {
			p, err := lab.StartProcess(exec.Command("echo", "last words"), "/run/daemon.log")
			if err != nil {
				return err
			}
			<-p.Ended
			defer os.Remove(p.Log)
			return measure()
		}}
	}
	return []Part{
		part("error", func() error { return errors.New("no lease" + strings.Repeat("\na line of a log", 1000)) }),
		part("panic", func() error { panic("out of range") }),
		part("exit", func() error { os.Exit(3); return nil }),
		part("silent", func() error { return nil }),
		part("hang", func() error { time.Sleep(time.Hour); return nil }),
		part("good", func() error { return Record(figures.Figure{Name: "pods", Got: "7", Ratio: math.Inf(1)}) }),
		part("slow", func() error { return Record(figures.Figure{Name: "ADD", Got: "2 s", Goal: "≤ 1 s", Missed: true}) }),
	}
}

// runFaulty runs the benchmark, which has to fail, and returns what it has saved and printed.
func runFaulty(t *testing.T, args ...string) (figures.Run, string) {
	t.Helper()
	dir := t.TempDir()
	saved := filepath.Join(dir, "figures.json")
	cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{asBenchmark, "-logs", dir, "-save", saved}, args...)...)
	out, err := cmd.Output()
	if err == nil {
		t.Errorf("the exit status is 0:\n%s", out)
	}
	run, err := figures.Load(saved)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return run, string(out)
}

func TestFailedPartsDontStopOthers(t *testing.T) {
	run, out := runFaulty(t, "error", "panic", "exit", "silent", "good")
	if len(run.Parts) != 5 {
		t.Fatalf("results: %+v", run.Parts)
	}
	for i, reason := range []string{"no lease", "panic: out of range", "exit status 3", "it has printed no figures"} {
		p := run.Parts[i]
		if !strings.Contains(out, p.Name+" has failed: "+reason) || !strings.Contains(out, p.Logs) {
			t.Errorf("%s: the output lacks the reason %q or the folder %q:\n%s", p.Name, reason, p.Logs, out)
		}
		if log, err := os.ReadFile(filepath.Join(p.Logs, "run/daemon.log")); string(log) != "last words\n" {
			t.Errorf("%s: the daemon's log is %q, error %v", p.Name, log, err)
		}
	}
	if good := run.Parts[4]; good.Failure != "" || len(good.Figures) != 1 || good.Figures[0].Got != "7" {
		t.Errorf("the last part: %+v", good)
	}
	if !strings.HasSuffix(out, "4 of 5 parts have failed: error, panic, exit, silent\n") || strings.Count(out, "\n") > 100 {
		t.Errorf("the output is too long, or doesn't end with the failed parts:\n%s", out)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(run.Parts[0].Logs), "good-*")); len(left) > 0 {
		t.Errorf("the part that has succeeded has left %v", left)
	}
}

// TestOutputEndsWithMissedGoals also checks that a missed goal leaves the exit status 0.
func TestOutputEndsWithMissedGoals(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), os.Args[0], asBenchmark, "-logs", t.TempDir(), "slow", "good").Output()
	if err != nil || !strings.HasSuffix(strings.Join(strings.Fields(string(out)), " "), "slow ADD 2 s ≤ 1 s") {
		t.Errorf("error %v, output:\n%s", err, out)
	}
}

func TestHangingPartIsEnded(t *testing.T) {
	run, out := runFaulty(t, "-limit", "500ms", "hang", "hang")
	if len(run.Parts) != 2 || strings.Count(out, "hang has failed: it hangs: not done within 500ms") != 2 {
		t.Errorf("not both parts were started and ended:\n%s", out)
	}
}
