// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package auditview prints the report of "audit".
package auditview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
)

// maxWidth is about that of the tables.
const maxWidth = 110

// Text formats the report of the audit command.
type Text struct {
	auditrules.AuditReport
	Now             time.Time
	Width           int
	ShowsNamespaces bool
}

// Whole returns the tables, the advice and the summary.
func (t Text) Whole() string {
	parts := []string{
		t.workloads(),
		t.findings(),
		t.section("These need an annotation in their pod template, and a restart:", t.annotationLines),
		t.section("These must stay in audit mode, unless you change them:", t.reasonsFor(auditrules.NeedsAuditMode)),
		t.section("These need your review, so no grant is proposed:", t.reasonsFor(auditrules.NeedsReview)),
		t.section("What these need is not known:", t.reasonsFor(auditrules.NeedsUnknown)),
		t.section("Frames may have gone unnoticed:", t.gapLines),
		t.section("Notes:", func(w auditrules.AuditedWorkload) []string { return t.wrapped(w.Notes) }),
		t.summary(),
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "\n")
}

// table returns the rows of all workloads, each after the workload's name. It returns "" if there are none.
func (t Text) table(header []string, rowsOf func(auditrules.AuditedWorkload) [][]string) string {
	rows := [][]string{append([]string{"NAMESPACE", "WORKLOAD", "NETWORK"}, header...)}
	for _, w := range t.Workloads {
		for _, row := range rowsOf(w) {
			rows = append(rows, append([]string{w.Namespace, w.Name, strings.TrimPrefix(w.Network, w.Namespace+"/")}, row...))
		}
	}
	if len(rows) == 1 {
		return ""
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	for _, row := range rows {
		if !t.ShowsNamespaces {
			row = row[1:]
		}
		for i := range row {
			row[i] = cmp.Or(plaintext.Line(row[i]), "-")
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	_ = table.Flush() // A Builder doesn't fail.
	return b.String()
}

func (t Text) workloads() string {
	return t.table([]string{"STATE", "WATCHED", "GAPS", "NEEDS"}, func(w auditrules.AuditedWorkload) [][]string {
		var watched, gaps string
		if w.Watched != nil {
			watched = humanSeconds(w.Watched.Seconds)
		}
		if w.Watched != nil && w.Watched.GapCount > 0 {
			gaps = fmt.Sprintf("%d (%s)", w.Watched.GapCount, humanSeconds(w.Watched.MissedSeconds))
		}
		if w.TurnedOff {
			w.State = "turned-off"
		}
		return [][]string{{w.State, watched, gaps, string(w.Needs)}}
	})
}

func (t Text) findings() string {
	table := t.table([]string{"REASON", "WHAT", "FIRST", "LAST", "NEEDS"}, func(w auditrules.AuditedWorkload) (rows [][]string) {
		for _, f := range w.WouldDrop {
			if f.Incomplete && f.What != "" {
				f.What += " and others"
			}
			rows = append(rows, []string{f.Reason, f.What, t.ago(f.First), t.lastSeen(f.Last), string(f.Needs)})
		}
		return rows
	})
	if table == "" {
		return ""
	}
	return "Enforce would have dropped:\n" + table
}

func humanSeconds(seconds int64) string {
	return duration.HumanDuration(time.Duration(seconds) * time.Second)
}

func (t Text) ago(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return duration.HumanDuration(max(0, t.Now.Sub(at))) + " ago"
}

// lastSeen is like ago, but claims no more precision than the entries have for traffic that may go on.
func (t Text) lastSeen(at time.Time) string {
	if t.Now.Sub(at) <= audit.TimeResolution {
		return "within " + duration.HumanDuration(max(0, t.Now.Sub(at)))
	}
	return t.ago(at)
}

// section returns a heading, and below each workload's name its distinct lines. It returns "" if there are none.
func (t Text) section(heading string, linesOf func(auditrules.AuditedWorkload) []string) string {
	var b strings.Builder
	var previous string
	var shown []string
	for _, w := range t.Workloads {
		name := w.Name
		if t.ShowsNamespaces {
			name += " in namespace " + w.Namespace
		}
		for _, line := range linesOf(w) {
			if name != previous {
				b.WriteString("  " + plaintext.Line(name) + "\n")
				previous = name
				shown = nil
			}
			if !slices.Contains(shown, line) {
				b.WriteString(line)
				shown = append(shown, line)
			}
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return heading + "\n" + b.String()
}

const itemIndent = "    "

// wrapped returns texts as the lines of a section.
func (t Text) wrapped(texts []string) (lines []string) {
	for _, text := range texts {
		lines = append(lines, plaintext.Wrap(itemIndent+"- ", text, min(t.Width, maxWidth)))
	}
	return lines
}

func (t Text) reasonsFor(need auditrules.AuditNeed) func(auditrules.AuditedWorkload) []string {
	return func(w auditrules.AuditedWorkload) (lines []string) {
		for _, f := range w.WouldDrop {
			if f.Needs == need && f.Why != "" {
				lines = append(lines, f.Why)
			}
		}
		return t.wrapped(lines)
	}
}

// annotationLines neither wraps nor shortens an annotation, so that it can be copied.
func (t Text) annotationLines(w auditrules.AuditedWorkload) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(w.Annotations)) {
		lines = append(lines, fmt.Sprintf("%s%s: '%s'\n", itemIndent, key, plaintext.Escape(strings.ReplaceAll(w.Annotations[key], "'", "''"))))
	}
	if w.OmitsPrivileges {
		lines = append(lines, t.wrapped([]string{"first apply the grants that --privileges adds, or it won't start with this annotation"})...)
	}
	return append(lines, t.reasonsFor(auditrules.NeedsAnnotation)(w)...)
}

// gapLines leaves the short gaps of upgrades and migrations to the table, since every workload has some.
func (t Text) gapLines(w auditrules.AuditedWorkload) (lines []string) {
	if w.Watched == nil {
		return nil
	}
	causes := map[audit.GapCause]string{
		audit.DaemonDown: "its node had no working daemon",
		audit.Migration:  "it migrated, and the previous node's last report was that old",
		audit.NotSampled: "it had too many senders at once, or no known address on a network with learn: all, or the node could not read its frames",
	}
	for _, gap := range w.Watched.Gaps {
		cause := cmp.Or(causes[gap.Cause], string(gap.Cause))
		switch {
		case gap.To.IsZero():
			lines = append(lines, fmt.Sprintf("for up to %s, until now: %s", duration.HumanDuration(max(0, t.Now.Sub(gap.From))), cause))
		case gap.Length() >= time.Minute:
			lines = append(lines, fmt.Sprintf("for up to %s, until %s: %s", duration.HumanDuration(gap.Length()), t.ago(gap.To), cause))
		}
	}
	return t.wrapped(lines)
}

const omittedPrivileges = "Privileges are left out of the grants unless you add --privileges.\n"

func (t Text) summary() string {
	ready := 0
	var watched []int64
	for _, w := range t.Workloads {
		if w.State != assess.AuditReady {
			continue
		}
		ready++
		if w.Watched != nil {
			watched = append(watched, w.Watched.Seconds)
		}
	}
	text := fmt.Sprintf("Ready for Enforce: %d of %d interfaces", ready, len(t.Workloads))
	if ready > 0 && len(watched) == ready {
		text += ", watched for at least " + humanSeconds(slices.Min(watched))
	}
	text += ".\n" + t.turnedOff()
	if len(t.Grants) > 0 {
		text += fmt.Sprintf("Proposed NetworkGrants: %d. To see them, add -o yaml.\n", len(t.Grants))
	}
	if t.OmitsPrivileges {
		text += omittedPrivileges
	}
	return text
}

// BesideGrants returns what a user must know who sees only the grants.
func (t Text) BesideGrants() (text string) {
	text = "Check that each address is the workload's own, and outside of the DHCP pool.\n"
	if len(t.Grants) == 0 {
		text = "There is no grant to propose.\n"
	}
	left := t.count(func(w auditrules.AuditedWorkload) bool {
		return w.Needs != "" && w.Needs != auditrules.NeedsGrant && w.Needs != auditrules.NeedsUnknown
	})
	if left > 0 {
		text += fmt.Sprintf("A grant is not enough for %d of %d interfaces. To see why, leave out -o.\n", left, len(t.Workloads))
	}
	if unseen := t.count(func(w auditrules.AuditedWorkload) bool {
		return w.Needs == "" && w.State != assess.AuditReady && !w.TurnedOff
	}); unseen > 0 {
		text += fmt.Sprintf("It is not known yet what %d of %d interfaces use. To see which, leave out -o.\n", unseen, len(t.Workloads))
	}
	text += t.turnedOff()
	if t.OmitsPrivileges {
		text += omittedPrivileges
	}
	return text
}

// turnedOff returns the line that counts the interfaces which no node watches, or "".
func (t Text) turnedOff() string {
	off := t.count(func(w auditrules.AuditedWorkload) bool { return w.TurnedOff })
	if off == 0 {
		return ""
	}
	return fmt.Sprintf("The observer audit is turned off for %d of %d interfaces, so port security stays enforced there.\n", off, len(t.Workloads))
}

func (t Text) count(matches func(auditrules.AuditedWorkload) bool) int {
	return len(t.Workloads) - len(slices.DeleteFunc(slices.Clone(t.Workloads), matches))
}

// Warnings names the risks of the grants, and the subnets for which they have no gateway.
func (t Text) Warnings() (warnings []string) {
	for _, grant := range t.Grants {
		if grant.Risk != "" {
			warnings = append(warnings, "if you apply the proposed grants, "+grant.Risk)
		}
		for _, subnet := range grant.WithoutGateway {
			warnings = append(warnings, "no gateway is known in "+subnet+", so the nodes can miss an outage there; if it has one, add --gateway ADDRESS")
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// Err returns an error if something was not checked.
func (t Text) Err() error {
	unknown := t.count(func(w auditrules.AuditedWorkload) bool { return w.Needs == auditrules.NeedsUnknown })
	for _, w := range t.Workloads {
		for _, f := range w.WouldDrop {
			if f.Needs == auditrules.NeedsUnknown {
				return fmt.Errorf("grants may be missing for %d of %d interfaces, such as that of %s in namespace %s: %s",
					unknown, len(t.Workloads), plaintext.Line(w.Name), w.Namespace, plaintext.Line(f.Why))
			}
		}
	}
	return nil
}
