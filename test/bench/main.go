// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command bench measures the product on real parts. It prints each figure beside a yardstick
// from the same run: what the same thing costs without the product. Only their ratio can be
// compared between machines.
//
//	bench [-against BASE] BIN HELLO [PART...]
//
// BIN is the folder with the product's commands. HELLO is the program of test/bench/hello, built
// like them. The parts are shim, add, learn, boot, migration, controller, policies, enforce, status,
// trace and pod; all if none is named. latency measures only the single changes of the part controller.
// With BASE, the folder of another build, the named parts are measured with both builds in turns,
// and printed side by side. Run it as root, in the module's root folder.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
)

// timeLimit limits all parts together. On two busy processors they take 11 minutes.
const timeLimit = 30 * time.Minute

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench has what the parts need.
type bench struct {
	bin   string // folder with the product's commands
	hello string // program
	tiny  bool   // whether the parts only show that they work
}

// sized returns a number of pods, ports or samples: the one that is measured, or the tiny one.
func (b *bench) sized(full, tiny int) int {
	if b.tiny {
		return tiny
	}
	return full
}

// parts returns the measurements. Each prints a table of its own.
func (b *bench) parts() []session.Part {
	return []session.Part{
		{Name: "shim", Measure: b.shim},
		{Name: "add", Measure: b.add},
		{Name: "learn", Measure: b.learn},
		{Name: "boot", Measure: b.boot},
		{Name: "migration", Measure: b.migration},
		{Name: "controller", Measure: b.controller},
		{Name: "policies", Measure: b.policies},
		{Name: "enforce", Measure: b.enforce},
		{Name: "status", Measure: b.status},
		{Name: "trace", Measure: b.trace},
		{Name: "pod", Measure: b.onePod},
		{Name: "latency", Measure: b.latency, OnlyNamed: true},
	}
}

func run(args []string) error {
	if len(args) > 3 && args[0] == "-against" {
		return against(args[1], args[2], args[3], args[4:])
	}
	if len(args) > 0 && args[0] == "-json" {
		asJSON, args = true, args[1:]
		if err := machine.start(); err != nil {
			return err
		}
	}
	b := &bench{}
	if len(args) > 0 && args[0] == "-tiny" {
		b.tiny, args = true, args[1:]
	}
	if len(args) < 2 {
		return errors.New("usage: bench [-against BASE] BIN HELLO [shim] [add] [learn] [boot] [migration] [controller] [policies] [enforce] [status] [trace] [pod] [latency]")
	}
	chosen, err := session.Choose(b.parts(), args[2:])
	if err != nil {
		return err
	}
	ctx, stop, err := session.Start(timeLimit)
	if err != nil {
		return err
	}
	defer stop()
	if b.bin, err = filepath.Abs(args[0]); err != nil {
		return err
	}
	if b.hello, err = filepath.Abs(args[1]); err != nil {
		return err
	}
	return b.run(ctx, chosen)
}

func (b *bench) run(ctx context.Context, chosen []session.Part) error {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return err
	}
	if !asJSON {
		fmt.Printf("%d processors, load average before: %s", runtime.NumCPU(), load)
	}
	for _, p := range chosen {
		if err := p.Measure(ctx); err != nil {
			if ctx.Err() != nil {
				err = errors.Join(context.Cause(ctx), err)
			}
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return nil
}

// program returns the path of one of the product's commands.
func (b *bench) program(name string) string { return filepath.Join(b.bin, name) }
