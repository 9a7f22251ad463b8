// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package session is one run of a benchmark. Each part has a process of its own, isolated from the
// host and with a time limit, so that no failure keeps the other parts from being measured.
package session

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

// Session has the options of a run.
type Session struct {
	// Tiny means that the parts only show that they work.
	Tiny bool
	// Limit is the time that each part has.
	Limit time.Duration
	// Parallel is the number of parts that run side by side.
	Parallel int
	// Logs is the folder below which the logs of failed parts stay.
	Logs string
	// Save is the file for the figures; "" means none.
	Save string
	// Versions returns the versions for that file. It may be nil.
	Versions func(context.Context) map[string]string
}

// AddFlags adds a flag for each option.
func (s *Session) AddFlags(flags *flag.FlagSet) {
	flags.BoolVar(&s.Tiny, "tiny", false, "run at a tiny size, which only shows that the parts work")
	flags.DurationVar(&s.Limit, "limit", 30*time.Minute, "the time that each part has")
	flags.IntVar(&s.Parallel, "parallel", 1, "run this many parts side by side, which spoils their times")
	flags.StringVar(&s.Logs, "logs", "bin/bench/logs", "keep the logs of failed parts below this `folder`")
	flags.StringVar(&s.Save, "save", "", "save the figures, the hardware and the versions in this `file`")
}

// Run measures the parts that are named, as Choose selects them, and prints a summary and the goals
// that were missed. It returns an error if a part has failed.
//
// Each part's process is this program with the same arguments. There, Run measures that part and exits.
func (s *Session) Run(parts []Part, names []string) error {
	if name := os.Getenv(partEnv); name != "" {
		s.measureHere(parts, name)
	}
	chosen, err := Choose(parts, names)
	if err != nil {
		return err
	}
	if s.Parallel < 1 {
		return fmt.Errorf("-parallel: %d is less than 1", s.Parallel)
	}
	ctx, stop := Interruptible()
	defer stop()
	run := figures.Run{Began: time.Now(), Command: os.Args, Tiny: s.Tiny, Machine: figures.ThisMachine()}
	if s.Save != "" && s.Versions != nil {
		run.Versions = s.Versions(ctx)
	}
	// A file that can't be written shouldn't cost a whole run.
	if err := s.checkSave(); err != nil {
		return err
	}
	fmt.Printf("%v; load average %s\n", run.Machine, run.Machine.Load)
	run.Parts = s.measureAll(ctx, chosen)
	failed := summarize(os.Stdout, run.Parts)
	listMissedGoals(os.Stdout, run.Parts)
	if ctx.Err() != nil && len(failed) == len(chosen) {
		return errors.New("interrupted before a part had ended; nothing is saved")
	}
	if err := s.save(run); err != nil {
		return err
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d parts have failed: %s", len(failed), len(chosen), strings.Join(failed, ", "))
	}
	return nil
}

// Interruptible returns a context that ends with SIGINT or SIGTERM.
func Interruptible() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}

// checkSave leaves the figures that the file has.
func (s *Session) checkSave() error {
	if s.Save == "" {
		return nil
	}
	file, err := os.OpenFile(s.Save, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return fmt.Errorf("-save: %w", err)
	}
	return file.Close()
}

func (s *Session) save(run figures.Run) error {
	if s.Save == "" {
		return nil
	}
	return run.Save(s.Save)
}

func (s *Session) measureAll(ctx context.Context, parts []Part) []figures.Part {
	results := make([]figures.Part, len(parts))
	var g errgroup.Group
	g.SetLimit(s.Parallel)
	for i, p := range parts {
		g.Go(func() error {
			results[i] = s.Measure(ctx, p.Name, os.Args[1:], os.Stdout)
			if results[i].Failure != "" {
				fmt.Fprintf(os.Stderr, "... %s has failed; the summary says why\n", p.Name)
			}
			return nil
		})
	}
	g.Wait() // failures are in the results
	return results
}

// summarize prints how each part has ended, and returns the names of those that have failed.
func summarize(to io.Writer, parts []figures.Part) (failed []string) {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\npart\ttook\tfigures\tresult")
	for _, p := range parts {
		result := "ok"
		if p.Failure != "" {
			result = "FAILED"
			failed = append(failed, p.Name)
		}
		fmt.Fprintf(w, "%s\t%.0f s\t%d\t%s\n", p.Name, p.Seconds, len(p.Figures), result)
	}
	w.Flush()
	for _, p := range parts {
		if p.Failure != "" {
			fmt.Fprintf(to, "\n%s\n", Explain(p))
		}
	}
	return failed
}

// Explain says why a part has failed, and where its logs are.
func Explain(p figures.Part) string {
	text := fmt.Sprintf("%s has failed: %s", p.Name, strings.ReplaceAll(p.Failure, "\n", "\n    "))
	if p.Logs == "" {
		return text
	}
	return text + "\n  The whole reason and the logs are in " + p.Logs
}
