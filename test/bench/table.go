// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/session"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// row is one figure.
type row struct {
	figure, got string
	// yardstick is what got is compared with; "" for nothing. ratio is got divided by it.
	yardstick string
	ratio     float64
	// goal is the intended figure, and whether it was reached.
	goal verdict
	// chart is a short label, with which test/bench/chart draws the ratio; "" for none.
	chart string
	// work is how long a fixed piece of work took meanwhile: see speed.
	work time.Duration
}

// latency returns a row of times beside those of a yardstick.
func latency(figure string, got times.Times, name string, yardstick times.Times) row {
	return row{figure: figure, got: percentiles(got), yardstick: name + " " + percentiles(yardstick), ratio: times.Ratio(got.Median(), yardstick.Median())}
}

// withGoal adds the goal.
func (r row) withGoal(goal verdict) row {
	r.goal = goal
	return r
}

// charted adds the label for the chart.
func (r row) charted(label string) row {
	r.chart = label
	return r
}

// atMost adds a limit for the ratio as the goal.
func (r row) atMost(ratio float64) row {
	return r.withGoal(judged(fmt.Sprintf("≤ %v ×", ratio), r.ratio <= ratio))
}

// flatRatio is the highest ratio between a large size and a small one that still counts as no growth.
const flatRatio = 1.2

// verdict is a goal and whether it was missed. The zero value means that a row has no goal.
type verdict struct {
	text   string
	missed bool
}

// judged returns the verdict on a goal.
func judged(goal string, met bool) verdict { return verdict{text: goal, missed: !met} }

func (v verdict) String() string {
	if v.missed {
		return v.text + ", MISSED"
	}
	return v.text
}

// percentiles returns the median and the 95th percentile.
func percentiles(t times.Times) string {
	return fmt.Sprintf("%.2f / %.2f ms", times.Milliseconds(t.Median()), times.Milliseconds(t.Quantile(0.95)))
}

// table is what a part prints at its end.
type table struct {
	title string
	rows  []row
}

// progress prints what is being measured.
func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, "... "+format+"\n", args...) }

// add adds the figures of one measurement, when it is over.
func (t *table) add(rows ...row) {
	work := machine.lap()
	for _, r := range rows {
		r.work = work
		t.rows = append(t.rows, r)
	}
}

// saved returns the row for a run's file and summary.
func (r row) saved(title string) figures.Figure {
	return figures.Figure{
		Table: title, Name: r.figure, Got: r.got, Yardstick: r.yardstick, Ratio: r.ratio,
		Goal: r.goal.text, Missed: r.goal.missed, Chart: r.chart, Work: r.work,
	}
}

// print records the figures, and prints the table without columns that no row uses.
func (t *table) print() error {
	for _, r := range t.rows {
		if err := session.Record(r.saved(t.title)); err != nil {
			return err
		}
	}
	columns := []struct {
		head string
		cell func(row) string
	}{
		{"figure", func(r row) string { return r.figure }},
		{"p50 / p95", func(r row) string { return r.got }},
		{"baseline of this run", func(r row) string { return r.yardstick }},
		{"ratio", func(r row) string {
			if r.ratio == 0 {
				return ""
			}
			return fmt.Sprintf("%.2f", r.ratio)
		}},
		{"goal", func(r row) string { return r.goal.String() }},
	}
	// One write, since parts may run side by side.
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(&text, "\n%s\n\n", t.title)
	lines := make([][]string, len(t.rows)+1)
	for _, c := range columns {
		cells, used := []string{c.head}, false
		for _, r := range t.rows {
			cells = append(cells, c.cell(r))
			used = used || c.cell(r) != ""
		}
		for i := range cells {
			if used {
				lines[i] = append(lines[i], cells[i])
			}
		}
	}
	for _, line := range lines {
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Print(text.String())
	return err
}
