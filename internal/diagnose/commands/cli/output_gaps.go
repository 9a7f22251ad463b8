// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/traceview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
)

// gapsIn names the checks of a trace that could not be made. A document usually goes to a program, where nobody would see them.
func gapsIn(result any) (gaps []string) {
	switch r := result.(type) {
	case []traceview.Attachment:
		for _, t := range r {
			subject := fmt.Sprintf("pod %s, network %s", t.Pod, t.Network)
			gaps = withGap(gaps, subject, t.Findings)
			gaps = withGap(gaps, subject, t.Packets)
		}
	case netcheck.Report:
		gaps = withGap(gaps, "network "+r.Network, rowsOf(r.Findings))
		for _, n := range r.Nodes {
			gaps = withGap(gaps, "node "+n.Node, rowsOf(n.Findings))
		}
	}
	return gaps
}

func withGap(gaps []string, subject string, rows []tracerow.Finding) []string {
	var places []string
	for _, row := range rows {
		if row.Verdict == tracerow.Unknown {
			places = append(places, row.Place)
		}
	}
	if len(places) == 0 {
		return gaps
	}
	return append(gaps, subject+": not checked: "+strings.Join(places, ", "))
}

func rowsOf(findings []netcheck.Finding) (rows []tracerow.Finding) {
	for _, f := range findings {
		rows = append(rows, f.Finding)
	}
	return rows
}
