// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// The contestants' columns.
const (
	product     = 0
	stock       = 1
	bound       = 2
	contestants = 3
)

func columns() [contestants]string { return [...]string{"ours", "dhcp daemon", "bare socket"} }

// row is one figure.
type row struct {
	figure string
	got    [contestants]string
	ratio  float64 // our figure divided by the bare socket's, in the middle round; 0 for none
	goal   string  // "" for none
	met    bool
}

// fill sets the figures of a contest.
func (r *row) fill(took *turns) {
	for i := range took {
		r.got[i] = percentiles(took.all(i))
	}
	r.ratio = took.ratio()
}

type table struct {
	rows []row
}

func (t *table) add(r row) { t.rows = append(t.rows, r) }

// saved returns the row for a run's file.
func (r row) saved(title string) figures.Figure {
	var others []string
	for _, column := range []int{bound, stock} {
		if r.got[column] != "" {
			others = append(others, columns()[column]+" "+r.got[column])
		}
	}
	return figures.Figure{
		Table: title, Name: r.figure, Got: r.got[product], Yardstick: strings.Join(others, "; "), Ratio: r.ratio,
		Goal: r.goal, Missed: r.goal != "" && !r.met,
	}
}

// print records the figures, and prints them.
func (t *table) print() error {
	const title = "Leases, by the calls of the CNI plugin dhcp, with the records on a new ext4"
	for _, r := range t.rows {
		if err := session.Record(r.saved(title)); err != nil {
			return err
		}
	}
	// One write, since parts may run side by side.
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(&text, "\n%s\n\n", title)
	names := columns()
	fmt.Fprintln(w, strings.Join(slices.Concat([]string{"figure"}, names[:], []string{"ours by bare, in the middle round", "goal", "met"}), "\t"))
	for _, r := range t.rows {
		by, met := "", ""
		if r.ratio > 0 {
			by = fmt.Sprintf("%.2f", r.ratio)
		}
		if r.goal != "" {
			met = map[bool]string{true: "yes", false: "no"}[r.met]
		}
		fmt.Fprintln(w, strings.Join(slices.Concat([]string{r.figure}, r.got[:], []string{by, r.goal, met}), "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Print(text.String())
	return err
}

// progress prints what is being measured.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, "... "+format+"\n", args...) }

// percentiles returns the median and the 95th percentile.
func percentiles(t times.Times) string {
	return fmt.Sprintf("%.1f / %.1f ms", times.Milliseconds(t.Median()), times.Milliseconds(t.Quantile(0.95)))
}
