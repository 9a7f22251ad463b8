// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

// The layout, in pixels.
const (
	width     = 880
	margin    = 16
	barsLeft  = 500
	barsWidth = 310
	barHeight = 16
	headroom  = 64
	rowHeight = 38
	groupGap  = 12
	// noteLength is the number of characters that fit left of the bars.
	noteLength = 84
)

// longestBar is the ratio at which a bar is cut off, so that the others stay readable.
const longestBar = 4

// The chart has a background of its own, since a page's theme needn't be the browser's.
const style = `<style>
text { font: 13px sans-serif; fill: #1f2328 }
.title { font-size: 15px; font-weight: bold }
.note { font-size: 11px; fill: #59636e }
.page { fill: #ffffff }
.grid { stroke: #d1d9e0 }
.yardstick { stroke: #1f2328; stroke-dasharray: 4 3 }
.bar { fill: #2f7bd9 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .note { fill: #9198a1 }
  .page { fill: #0d1117 }
  .grid { stroke: #3d444d }
  .yardstick { stroke: #f0f6fc }
}
</style>
`

// drawing is the elements of an SVG.
type drawing struct {
	strings.Builder
	// most is the ratio at the end of the axis.
	most float64
}

// svg draws a bar for each figure's ratio.
func (c chart) svg() string {
	all := slices.Concat(c.groups...)
	d := &drawing{most: 1}
	for _, f := range all {
		d.most = max(d.most, min(math.Ceil(f.Ratio), longestBar))
	}
	bottom := headroom + len(all)*rowHeight + (len(c.groups)-1)*groupGap
	d.text("title", margin, 28, "ovn-dhcp-ipam divided by a baseline from the same run (shorter is better)")
	d.axis(bottom)
	y := headroom
	for i, group := range c.groups {
		if i > 0 {
			d.line("grid", margin, y+groupGap/2, width-margin, y+groupGap/2)
			y += groupGap
		}
		for _, f := range group {
			d.row(f, y)
			y += rowHeight
		}
	}
	y += groupGap
	for _, machine := range c.machines {
		y += margin
		d.text("note", margin, y, machine)
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>Results of make bench, as ratios</title>
%[3]s<rect class="page" width="%[1]d" height="%[2]d" rx="6"/>
%[4]s</svg>
`, width, y+margin, style, d.String())
}

// x returns where a ratio is on the axis.
func (d *drawing) x(ratio float64) int {
	return barsLeft + int(math.Round(min(max(ratio, 0), d.most)/d.most*barsWidth))
}

func (d *drawing) axis(bottom int) {
	for ratio := 0.0; ratio <= d.most; ratio++ {
		class, label := "grid", fmt.Sprintf("%.0f ×", ratio)
		if ratio == 1 {
			class, label = "yardstick", "baseline"
		}
		d.line(class, d.x(ratio), headroom-4, d.x(ratio), bottom)
		fmt.Fprintf(d, `<text class="note" x="%d" y="%d" text-anchor="middle">%s</text>`+"\n", d.x(ratio), headroom-10, label)
	}
}

// row draws a figure. One without a ratio has only its text.
func (d *drawing) row(f figures.Figure, top int) {
	d.text("", margin, top+16, f.Chart)
	d.text("note", margin, top+31, note(f))
	if f.Ratio <= 0 {
		return
	}
	end := max(d.x(f.Ratio), barsLeft+1)
	fmt.Fprintf(d, `<rect class="bar" x="%d" y="%d" width="%d" height="%d"/>`+"\n", barsLeft, top+(rowHeight-barHeight)/2, end-barsLeft, barHeight)
	label := fmt.Sprintf("%.2f ×", f.Ratio)
	if f.Ratio > d.most {
		label = fmt.Sprintf("» %.1f ×", f.Ratio)
	}
	// The label covers the lines of the axis.
	fmt.Fprintf(d, `<rect class="page" x="%d" y="%d" width="50" height="%d"/>`+"\n", end+2, top+(rowHeight-barHeight)/2, barHeight)
	d.text("", end+6, top+24, label)
}

// note returns the figures behind a ratio.
func note(f figures.Figure) string {
	text := f.Got
	if f.Yardstick != "" {
		text += "; " + f.Yardstick
	}
	if runes := []rune(text); len(runes) > noteLength {
		return string(runes[:noteLength-1]) + "…"
	}
	return text
}

func (d *drawing) text(class string, x, y int, text string) {
	fmt.Fprintf(d, `<text class="%s" x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(text))
}

func (d *drawing) line(class string, x1, y1, x2, y2 int) {
	fmt.Fprintf(d, `<line class="%s" x1="%d" y1="%d" x2="%d" y2="%d"/>`+"\n", class, x1, y1, x2, y2)
}
