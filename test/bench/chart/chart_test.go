// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

func TestChartOfTwoRuns(t *testing.T) {
	first := figures.Run{Parts: []figures.Part{
		{Name: "add", Failure: "no lease"},
		{Name: "ovn", Figures: []figures.Figure{{Chart: "a < b & c", Ratio: 2}, {Name: "no label", Ratio: 3}}},
	}}
	second := figures.Run{Parts: []figures.Part{
		{Name: "scale", Figures: []figures.Figure{{Chart: "far beyond", Ratio: 40}, {Chart: "no ratio"}}},
		{Name: "add", Figures: []figures.Figure{{Chart: "ADD", Ratio: 0.4}}},
	}}
	if _, err := collect([]figures.Run{first}); err == nil || !strings.Contains(err.Error(), "add") {
		t.Errorf("a run with a failed part: error %v", err)
	}
	c, err := collect([]figures.Run{first, second})
	if err != nil {
		t.Fatal(err)
	}
	var drawn struct {
		Texts []string `xml:"text"`
		Rects []struct {
			Class string `xml:"class,attr"`
			Width int    `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(c.svg()), &drawn); err != nil {
		t.Fatal(err)
	}
	var bars []int
	for _, r := range drawn.Rects {
		if r.Class == "bar" {
			bars = append(bars, r.Width)
		}
	}
	if want := []int{barsWidth / 10, barsWidth / 2, barsWidth}; !slices.Equal(bars, want) {
		t.Errorf("the bars are %v wide, want %v", bars, want)
	}
	for _, want := range []string{"a < b & c", "0.40 ×", "» 40.0 ×", "no ratio"} {
		if !slices.Contains(drawn.Texts, want) {
			t.Errorf("%q is not among %q", want, drawn.Texts)
		}
	}
}
