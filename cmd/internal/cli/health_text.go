// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// healthLines is the most lines that health prints. On a terminal of 24, that leaves room for its error and the prompt.
const healthLines = 22

// healthScreen is the text of health.
type healthScreen struct {
	assess.Health
	now   time.Time
	width int
	// full lifts the limits on the number and the length of lines.
	full bool
}

func (s healthScreen) text() string {
	head := append(s.summary(), s.resources()...)
	lists := slices.Concat(s.listed("pending", s.Pending), s.listed("not read", s.Unread), s.unmeasured())
	const frame = 4 // These are two empty lines, the table's header, and the line with further reasons.
	tail := s.cutEnds(append(s.problems(healthLines-frame-len(head)-len(s.Networks)-len(lists)), lists...))
	if len(tail) > 0 {
		tail = slices.Insert(tail, 0, "")
	}
	var b strings.Builder
	for _, line := range slices.Concat(head, s.networks(healthLines-len(head)-len(tail)), tail) {
		b.WriteString(s.fit(line, s.width) + "\n")
	}
	if s.full {
		b.WriteString(finding.Text(s.Findings, s.now, s.width))
	}
	return b.String()
}

// fit makes a text printable, and no longer than width.
func (s healthScreen) fit(text string, width int) string {
	text = plaintext.Line(text)
	if s.full || len([]rune(text)) <= width {
		return text
	}
	return plaintext.Shorten(text, width)
}

// cutEnds makes lines printable, and cuts off what exceeds the width. That keeps columns, and leaves no hole in a message.
func (s healthScreen) cutEnds(lines []string) (cut []string) {
	for _, line := range lines {
		runes := []rune(plaintext.Line(line))
		if !s.full && len(runes) > s.width {
			runes = append(runes[:s.width-1], '…')
		}
		cut = append(cut, string(runes))
	}
	return cut
}

func (s healthScreen) summary() []string {
	var daemons, versions, objects []string
	pods := map[string]int{} // by version
	for _, d := range s.Daemons {
		daemons = append(daemons, fmt.Sprintf("%s %d/%d", strings.TrimPrefix(d.Name, Program+"-"), d.Ready, d.Desired))
		for version, n := range d.Versions {
			pods[version] += n
		}
	}
	for _, version := range slices.Sorted(maps.Keys(pods)) {
		versions = append(versions, fmt.Sprintf("%s (%s)", version, plaintext.Count(pods[version], "pod")))
	}
	for _, kind := range []struct{ name, label string }{{"NetworkAttachmentDefinition", "NADs"}, {policyKind, "policies"}, {"NetworkQoS", "QoS"}, {"NetworkGrant", "grants"}} {
		if n := s.Objects[kind.name]; n.Total > 0 {
			objects = append(objects, kind.label+" "+totalWith(n.Total, slices.Concat(ifAny(n.Broken, "broken"), ifAny(n.Unconfirmed, "unconfirmed"))))
		}
	}
	none := "none"
	noObjects := "no policies or grants"
	if len(s.Unread) > 0 {
		none = "none seen"
		noObjects += " seen"
	}
	workloads := none
	if s.Workloads.Total > 0 {
		workloads = totalWith(s.Workloads.Total, workloadTroubles(s.Workloads))
	}
	return []string{
		"State:      " + string(s.State),
		"Daemons:    " + cmp.Or(strings.Join(daemons, ", "), none),
		"Versions:   " + strings.Join(append(versions, sourceVersion+" (this command)"), ", "),
		"Workloads:  " + workloads,
		"Objects:    " + cmp.Or(strings.Join(objects, ", "), noObjects),
	}
}

// unmeasured returns the line that keeps "healthy" from claiming more than was observed, if there is need for it.
func (s healthScreen) unmeasured() []string {
	if s.Workloads.Unmeasured == 0 {
		return nil
	}
	return []string{"not known to reach the site: " + plaintext.Count(s.Workloads.Unmeasured, "workload") + "; see REACHABILITY in status -o wide"}
}

// ifAny returns a text such as "2 broken", or nothing for 0.
func ifAny(n int, what string) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprint(n, " ", what)}
}

func totalWith(total int, parts []string) string {
	if len(parts) == 0 {
		return strconv.Itoa(total)
	}
	return fmt.Sprintf("%d (%s)", total, strings.Join(parts, ", "))
}

func workloadTroubles(n assess.WorkloadCounts) []string {
	return slices.Concat(ifAny(n.Outage, "in outage"), ifAny(n.AtRisk, "at risk"), ifAny(n.Starting, "starting"))
}

// networks returns an empty line and the table, in at most so many lines.
func (s healthScreen) networks(room int) []string {
	if len(s.Networks) == 0 {
		return nil
	}
	shown := s.Networks
	if rows := room - 2; !s.full && len(shown) > rows {
		shown = shown[:rows-1]
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nNETWORK\tSEGMENT\tNODES\tWORKLOADS\tLEASES FROM\tPROBLEMS")
	for _, n := range shown {
		fmt.Fprint(table, "\n", strings.Join(s.networkRow(n), "\t"))
	}
	_ = table.Flush() // A strings.Builder doesn't fail.
	lines := s.cutEnds(strings.Split(b.String(), "\n"))
	rest := s.Networks[len(shown):]
	if len(rest) == 0 {
		return lines
	}
	faulty := len(rest) - len(slices.DeleteFunc(slices.Clone(rest), assess.NetworkHealth.HasFault))
	return append(lines, fmt.Sprintf("and %d more networks, %d with problems; --full lists all", len(rest), faulty))
}

func (s healthScreen) networkRow(n assess.NetworkHealth) []string {
	segment := n.PhysicalNetwork
	if n.VLAN != 0 {
		segment += fmt.Sprint("/", n.VLAN)
	}
	if n.Topology == podnet.TopologyLayer2 {
		segment = n.Topology
	}
	servers := strings.Join(n.Servers, ",")
	if !s.full && len(servers) > s.width/4 {
		servers = fmt.Sprintf("%s +%d", n.Servers[0], len(n.Servers)-1)
	}
	problems := strings.Join(append(workloadTroubles(n.Workloads), n.Problems...), ", ")
	if problems == "" && len(s.Unread) > 0 {
		problems = "unknown"
	}
	row := []string{s.fit(n.Name, s.width/4), s.fit(segment, s.width/5), strconv.Itoa(n.Nodes), strconv.Itoa(n.Workloads.Total), servers, problems}
	for i, cell := range row {
		row[i] = cmp.Or(plaintext.Line(cell), "-")
	}
	return row
}

// problems returns a few lines for each of the worst reasons: whom it concerns, and what was observed of the first of them.
// spare is the number of lines that the rest of the screen leaves.
func (s healthScreen) problems(spare int) (lines []string) {
	const most, leastRoom = 3, 6 // reasons, and their lines together
	room := max(spare, leastRoom)
	if s.full {
		return nil
	}
	groups := groupFindings(s.Findings)
	for _, group := range groups[:min(len(groups), most)] {
		var subjects []string
		for _, f := range group {
			subjects = append(subjects, f.Subject.String())
		}
		first := group[0]
		whom := subjects[0]
		if n := len(slices.Compact(subjects)); n > 1 {
			whom = fmt.Sprintf("%d cases, such as %s", n, whom)
		}
		lines = append(lines, fmt.Sprintf("%s: %s (%s)", first.Impact.Heading(), first.Reason, whom))
		lines = append(lines, s.wrapped(first.Message(), room/min(len(groups), most)-1)...)
	}
	if len(groups) > most {
		lines = append(lines, "also: "+plaintext.FirstFew(reasonsOfGroups(groups[most:]), 2)+"; --full lists all")
	}
	return lines
}

// wrapped returns an indented text in at most so many lines. The last one has all the rest, which cutEnds shortens.
func (s healthScreen) wrapped(text string, most int) []string {
	const indent = "  "
	lines := strings.SplitN(strings.TrimSuffix(plaintext.Wrap(indent, text, s.width), "\n"), "\n", most)
	last := len(lines) - 1
	lines[last] = strings.ReplaceAll(lines[last], "\n"+indent, " ")
	return lines
}

// groupFindings groups findings by reason and impact, in the order of their first appearance.
func groupFindings(findings []finding.Finding) (groups [][]finding.Finding) {
	for _, f := range findings {
		i := slices.IndexFunc(groups, func(g []finding.Finding) bool { return g[0].Reason == f.Reason && g[0].Impact == f.Impact })
		if i < 0 {
			i = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], f)
	}
	return groups
}

func reasonsOfGroups(groups [][]finding.Finding) (reasons []string) {
	for _, group := range groups {
		reasons = append(reasons, group[0].Reason)
	}
	return reasons
}

// listed returns one line with the first of some items, or with --full a line for each.
func (s healthScreen) listed(label string, items []string) (lines []string) {
	if len(items) > 1 && !s.full {
		return []string{fmt.Sprintf("%s (%d in all, see --full): %s", label, len(items), items[0])}
	}
	for _, item := range items {
		lines = append(lines, label+": "+item)
	}
	return lines
}
