// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package session

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

// listMissedGoals prints how many goals the parts have missed, and the figures that have missed them.
func listMissedGoals(to io.Writer, parts []figures.Part) {
	goals := 0
	var missed []string
	for _, p := range parts {
		for _, f := range p.Figures {
			if f.Goal != "" {
				goals++
			}
			if f.Missed {
				missed = append(missed, strings.Join([]string{p.Name, strings.TrimSpace(f.Name), f.Got, ratioOf(f), f.Goal}, "\t"))
			}
		}
	}
	if goals == 0 {
		return
	}
	fmt.Fprintf(to, "\nGoals missed: %d of %d\n", len(missed), goals)
	if len(missed) == 0 {
		return
	}
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\npart\tfigure\tmeasured\tratio\tgoal")
	fmt.Fprintln(w, strings.Join(missed, "\n"))
	w.Flush()
}

func ratioOf(f figures.Figure) string {
	if f.Ratio == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", f.Ratio)
}
