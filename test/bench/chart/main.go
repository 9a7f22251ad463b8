// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command chart draws the figures that have a label, from the files of "bench -save". It prints an SVG.
//
//	chart FILE...
//
// If several files have the same part, the last one counts.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func run(files []string) error {
	if len(files) == 0 {
		return errors.New("usage: chart FILE... > SVG")
	}
	var runs []figures.Run
	for _, file := range files {
		r, err := figures.Load(file)
		if err != nil {
			return err
		}
		if r.Tiny {
			return fmt.Errorf("%s is of a run at the tiny size, whose figures mean nothing", file)
		}
		runs = append(runs, r)
	}
	c, err := collect(runs)
	if err != nil {
		return err
	}
	_, err = fmt.Print(c.svg())
	return err
}

// chart is what is drawn.
type chart struct {
	// groups has the figures of each part that has any with a label.
	groups   [][]figures.Figure
	machines []string
}

// collect returns the chart of several runs.
func collect(runs []figures.Run) (chart, error) {
	var c chart
	var parts []figures.Part
	for _, r := range runs {
		if machine := r.Machine.String(); !slices.Contains(c.machines, machine) {
			c.machines = append(c.machines, machine)
		}
		for _, p := range r.Parts {
			if i := slices.IndexFunc(parts, func(former figures.Part) bool { return former.Name == p.Name }); i >= 0 {
				parts[i] = p
			} else {
				parts = append(parts, p)
			}
		}
	}
	for _, p := range parts {
		if p.Failure != "" {
			return c, fmt.Errorf("the part %s has failed: measure it again, and name that run's file last", p.Name)
		}
		labelled := slices.DeleteFunc(slices.Clone(p.Figures), func(f figures.Figure) bool { return f.Chart == "" })
		if len(labelled) > 0 {
			c.groups = append(c.groups, labelled)
		}
	}
	if len(c.groups) == 0 {
		return c, errors.New("no figure has a label for the chart")
	}
	return c, nil
}
