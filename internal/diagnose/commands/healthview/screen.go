// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package healthview prints the result of "health" on one screen.
package healthview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// healthLines is the most lines that health prints, unless the causes and one network need more. On a terminal of 24,
// that leaves room for its error and the prompt.
const healthLines = 22

// Screen is the text of health.
type Screen struct {
	healthrules.Health
	// Version is that of the command.
	Version string
	Now     time.Time
	Width   int
	// Full lifts the limits on the number and the length of lines.
	Full bool
}

// Text returns the findings, the summary and the table of networks.
func (s Screen) Text() string {
	head := slices.Concat(s.warnings(), s.summary(), s.prerequisites(), s.cutEnds(s.turnedOff()), s.unchecked(), s.resources())
	unread := s.listed("not read", s.Unread)
	for i, line := range unread {
		unread[i] = s.fit(line, s.Width) // An error has its cause at the end.
	}
	lists := slices.Concat(s.listed("pending", s.Pending), unread, s.unmeasured(), s.dependencies())
	const frame = 4 // These are two empty lines, the table's header, and the line with further reasons.
	problems := s.problems(healthLines - frame - len(head) - len(s.Networks) - len(lists))
	head = append(head, s.cutEnds(lists)...)
	var b strings.Builder
	if len(problems) > 0 {
		b.WriteString(strings.Join(problems, "\n") + "\n")
		head = slices.Insert(head, 0, "")
	}
	if s.Full && len(s.Findings) > 0 {
		b.WriteString(strings.TrimPrefix(finding.Text(s.Findings, s.Now, s.Width), "\n") + "\n")
	}
	for _, line := range append(head, s.networks(healthLines-len(problems)-len(head))...) {
		b.WriteString(s.fit(line, s.Width) + "\n")
	}
	return b.String()
}

// fit makes a text printable, and no longer than width.
func (s Screen) fit(text string, width int) string {
	text = plaintext.Line(text)
	if s.Full || len([]rune(text)) <= width {
		return text
	}
	return plaintext.Shorten(text, width)
}

// cutEnds makes lines printable, and cuts off what exceeds the width. That keeps columns, and leaves no hole in a message.
func (s Screen) cutEnds(lines []string) (cut []string) {
	for _, line := range lines {
		if !s.Full {
			line = plaintext.CutEnd(line, s.Width)
		}
		cut = append(cut, plaintext.Line(line))
	}
	return cut
}

func (s Screen) summary() []string {
	var daemons, versions, objects []string
	pods := map[string]int{} // by version
	for _, d := range s.Daemons {
		daemons = append(daemons, fmt.Sprintf("%s %d/%d", strings.TrimPrefix(d.Name, "ovn-dhcp-ipam-"), d.Ready, d.Desired))
		for version, n := range d.Versions {
			pods[version] += n
		}
	}
	for _, version := range slices.Sorted(maps.Keys(pods)) {
		versions = append(versions, fmt.Sprintf("%s (%s)", version, plaintext.Count(pods[version], "pod")))
	}
	for _, kind := range []struct{ name, label string }{{"NetworkAttachmentDefinition", "NADs"}, {"MultiNetworkPolicy", "policies"}, {"NetworkQoS", "QoS"}, {"NetworkGrant", "grants"}} {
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
	state := string(s.State)
	if s.State == healthrules.Healthy && (s.IsPartlyChecked() || len(s.Unchecked) > 0) {
		state += " as far as it was checked; an outage can go unnoticed"
	}
	return []string{
		"State:      " + state,
		"Daemons:    " + cmp.Or(strings.Join(daemons, ", "), none),
		"Versions:   " + strings.Join(append(versions, s.Version+" (this command)"), ", "),
		"Workloads:  " + workloads,
		"Objects:    " + cmp.Or(strings.Join(objects, ", "), noObjects),
	}
}

// turnedOff names the observers that are turned off, if there are any. Those of the same nodes are named together.
func (s Screen) turnedOff() []string {
	var groups []string
	left := slices.Sorted(maps.Keys(s.DisabledObservers))
	for len(left) > 0 {
		nodes := s.DisabledObservers[left[0]]
		var together observer.Set
		for _, name := range left {
			if slices.Equal(s.DisabledObservers[name], nodes) {
				together = append(together, name)
			}
		}
		left = slices.DeleteFunc(left, together.Has)
		names := together.String()
		if slices.Equal(together, observer.All()) {
			names = "all"
		}
		groups = append(groups, names+" on "+plaintext.Count(len(nodes), "node"))
	}
	if len(groups) == 0 {
		return nil
	}
	const setting = "(chart value node.disabledObservers)"
	line := "Observers:  turned off: " + strings.Join(groups, "; ")
	if len(line+" "+setting) > s.Width {
		return []string{line, "            " + setting}
	}
	return []string{line + " " + setting}
}

// unmeasured returns the lines that keep "healthy" from claiming more than was observed.
func (s Screen) unmeasured() (lines []string) {
	if probed := s.Workloads.Unmeasured - s.Unprobed; probed > 0 {
		lines = append(lines, "connectivity is unknown for "+plaintext.Count(probed, "workload")+"; see REACHABILITY in status -o wide")
	}
	if s.Unprobed > 0 {
		lines = append(lines, "the check of connectivity is turned off for "+plaintext.Count(s.Unprobed, "workload"))
	}
	if len(s.Findings) > 0 && s.DisabledEverywhere.Has(observer.Trace) {
		lines = append(lines, assess.TraceIsLimited)
	}
	hasLeases := slices.ContainsFunc(s.Networks, func(n healthrules.NetworkHealth) bool { return len(n.Servers) > 0 })
	if !hasLeases || s.State != healthrules.Healthy {
		return lines
	}
	if s.DisabledEverywhere.Has(observer.Trace) {
		return append(lines, "health sends no request to the DHCP servers; a test needs the observer trace")
	}
	return append(lines, "health sends no request to the DHCP servers; to test them, run trace network")
}

// dependencies returns, with --full, a line for each daemon that was asked.
func (s Screen) dependencies() (lines []string) {
	if !s.Full {
		return nil
	}
	for _, pod := range slices.Sorted(maps.Keys(s.Dependencies)) {
		lines = append(lines, "dependencies of "+pod+": "+strings.Join(assess.DescribeDependencies(s.Dependencies[pod]), ", "))
	}
	return lines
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

func workloadTroubles(n healthrules.WorkloadCounts) []string {
	return slices.Concat(ifAny(n.Outage-n.DownOrUnknown, "in outage"), ifAny(n.DownOrUnknown, "down or unknown"), ifAny(n.AtRisk, "at risk"), ifAny(n.Starting, "starting"))
}

// networks returns an empty line and the table in so many lines, but always with the worst network.
func (s Screen) networks(room int) []string {
	if len(s.Networks) == 0 {
		return nil
	}
	shown := s.Networks
	if rows := max(2, room-2); !s.Full && len(shown) > rows {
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
	faulty := len(rest) - len(slices.DeleteFunc(slices.Clone(rest), healthrules.NetworkHealth.HasFault))
	return append(lines, fmt.Sprintf("and %d more networks, %d with problems; --full lists all", len(rest), faulty))
}

func (s Screen) networkRow(n healthrules.NetworkHealth) []string {
	segment := n.PhysicalNetwork
	if n.VLAN != 0 {
		segment += fmt.Sprint("/", n.VLAN)
	}
	if n.Topology == podnet.TopologyLayer2 || n.Topology == podnet.TopologyLayer3 {
		segment = n.Topology
	}
	servers := strings.Join(n.Servers, ",")
	if !s.Full && len(servers) > s.Width/4 {
		servers = fmt.Sprintf("%s +%d", n.Servers[0], len(n.Servers)-1)
	}
	problems := strings.Join(append(workloadTroubles(n.Workloads), n.Problems...), ", ")
	if problems == "" && len(s.Unread) > 0 {
		problems = "unknown"
	}
	if n.IsPartlyChecked {
		problems = strings.TrimPrefix(problems+", turned off", ", ")
	}
	row := []string{s.fit(n.Name, s.Width/4), s.fit(segment, s.Width/5), strconv.Itoa(n.Nodes), strconv.Itoa(n.Workloads.Total), servers, problems}
	for i, cell := range row {
		row[i] = cmp.Or(plaintext.Line(cell), "-")
	}
	return row
}

// listed returns one line with the first of some items, or with --full a line for each.
func (s Screen) listed(label string, items []string) (lines []string) {
	if len(items) > 1 && !s.Full {
		return []string{fmt.Sprintf("%s (%d in all, see --full): %s", label, len(items), items[0])}
	}
	for _, item := range items {
		lines = append(lines, label+": "+item)
	}
	return lines
}

// shownGroups is how many groups of findings the short screen has.
const shownGroups = 3

// problems returns the first finding of each of the worst groups, as trace prints it. spare is the number of lines that the rest
// of the screen leaves. The causes are never cut to fit, and nothing is of a finding that quotes Kubernetes.
func (s Screen) problems(spare int) (lines []string) {
	if s.Full {
		return nil
	}
	groups := groupFindings(s.Health)
	shown := groups[:min(len(groups), shownGroups)]
	spare = max(spare, 2*shownGroups)
	for i, g := range shown {
		observed, causes, remedies := g.findings[0].Paragraphs(s.Now, s.Width)
		heading := plaintext.Wrap("", g.heading(), s.Width)
		if kuberules.Explains(g.findings[0]) {
			lines = append(lines, linesOf(heading+observed+causes+remedies)...)
			continue
		}
		room := (spare-len(lines))/(len(shown)-i) - strings.Count(heading+causes, "\n")
		if i > 0 && room < 2 {
			remedies = "" // Only the worst group has its remedy whatever the room.
		}
		remedies = atMost(remedies, max(room-room/2, room-strings.Count(observed, "\n"), 2-i))
		least := 2 - i
		if first := g.findings[0]; i == 0 && first.Dependency != "" { // A dependency's error has its cause at the end.
			first.Observations = first.Observations[:1]
			whole, _, _ := first.Paragraphs(s.Now, s.Width)
			least = strings.Count(whole, "\n")
		}
		observed = s.observedIn(g.findings[0], max(room-strings.Count(remedies, "\n"), least))
		lines = append(lines, s.cutEnds(linesOf(heading+observed+causes+remedies))...)
	}
	if rest := groups[len(shown):]; len(rest) > 0 {
		also := fmt.Sprintf("also: %d more (--full lists all): %s", len(rest), plaintext.FirstFew(reasonsOf(rest), 2))
		lines = append(lines, plaintext.CutEnd(also, s.Width))
	}
	return lines
}

func linesOf(text string) []string { return strings.Split(strings.TrimSuffix(text, "\n"), "\n") }

// observedIn returns a finding's observations in at most so many lines. It leaves out those that can't begin on a line of their own.
func (s Screen) observedIn(f finding.Finding, most int) (observed string) {
	all := f.Observations
	for n := 1; n <= len(all) && strings.Count(observed, "\n") < max(most, 1); n++ {
		f.Observations = all[:n]
		observed, _, _ = f.Paragraphs(s.Now, s.Width)
	}
	return atMost(observed, most)
}

// atMost returns a paragraph in at most so many lines, but in at least one. The last one has all the rest, which cutEnds shortens.
func atMost(paragraph string, most int) string {
	lines := strings.SplitAfter(paragraph, "\n") // The last element is empty.
	most = max(most, 1)
	if len(lines)-1 <= most {
		return paragraph
	}
	return strings.Join(lines[:most-1], "") + strings.TrimSuffix(lines[most-1], "\n") + " " + strings.Join(strings.Fields(strings.Join(lines[most:], "")), " ") + "\n"
}

// resources returns a line for each resource, with the nodes that offer it and those that don't.
func (s Screen) resources() (lines []string) {
	const most = 2
	for i, r := range s.Resources {
		label := "            "
		if i == 0 {
			label = "Offered:    "
		}
		if i == most && !s.Full {
			return append(lines, fmt.Sprintf("%sand %d more; --full lists all", label, len(s.Resources)-most))
		}
		working := sets.New(r.OfferedBy...).Delete(r.CannotStartOn...)
		line := fmt.Sprintf("%s%s by %s", label, r.Name, s.nodeNames(sets.List(working)))
		if len(r.CannotStartOn) > 0 {
			line += fmt.Sprintf("; still offered by %s, where pods can't start: cordon %s", s.nodeNames(r.CannotStartOn), itOrThem(r.CannotStartOn))
		}
		reasons := r.Reasons()
		for _, why := range slices.Sorted(maps.Keys(reasons)) {
			line += fmt.Sprintf("; not by %s (%s)", s.nodeNames(reasons[why]), why)
		}
		lines = append(lines, line)
	}
	return lines
}

func itOrThem(nodes []string) string {
	if len(nodes) == 1 {
		return "it"
	}
	return "them"
}

// nodeNames names a few nodes, and only counts many.
func (s Screen) nodeNames(nodes []string) string {
	if len(nodes) == 0 || len(nodes) > 2 && !s.Full {
		return plaintext.Count(len(nodes), "node")
	}
	return plaintext.FirstFew(nodes, len(nodes))
}
