// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package healthview prints the result of "health".
package healthview

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Screen is the text of health.
type Screen struct {
	healthrules.Health
	// Version is that of the command.
	Version string
	Now     time.Time
	Width   int
	// Height is the number of lines that the text should fit into, or 0 if there is no limit, as in a pipe.
	Height int
	// Full lifts that limit, prints each case of a fault, and adds the daemons' dependencies.
	Full bool
}

// Text returns the findings, the summary and the table of networks.
func (s Screen) Text() string {
	unlimited := s
	unlimited.Height = 0
	whole := unlimited.parts()
	if s.Full || s.Height == 0 {
		return textOf(whole)
	}
	parts := s.parts()
	return s.fit(parts, wordsOf(parts) != wordsOf(whole))
}

// isBrief reports whether long lists are only counted.
func (s Screen) isBrief() bool { return s.Height > 0 && !s.Full }

// parts returns all that there is to print, in its order on the screen.
func (s Screen) parts() []part {
	findings := s.findings()
	if len(findings) > 0 {
		findings = append(findings, part{rank: always, lines: []string{""}})
	}
	notes := func(name string, lines []string) []part {
		return []part{{rank: toActOn, name: name, lines: s.wrapped(lines)}}
	}
	return slices.Concat(
		findings,
		notes("warnings", s.warnings()),
		s.summary(),
		[]part{{rank: settings, name: "settings", lines: s.wrapped(s.prerequisites())}},
		notes("what was not checked", slices.Concat(s.turnedOff(), s.unchecked())),
		s.resourceParts(),
		notes("what is pending", s.listed("pending", s.Pending)),
		notes("what was not checked", slices.Concat(s.listed("not read", s.Unread), s.unmeasured(), s.dependencies())),
		s.networks(),
	)
}

// lineLabel matches the label at the beginning of a line, or the indentation in its place.
var lineLabel = regexp.MustCompile(`^([A-Za-z ]{1,11}:)? *`)

// wrapped makes lines printable. On a terminal, it wraps those that are too long, and indents their rest.
func (s Screen) wrapped(lines []string) (all []string) {
	for _, line := range lines {
		line = plaintext.Escape(line)
		if !s.isBrief() || utf8.RuneCountInString(line) <= s.Width {
			all = append(all, line)
			continue
		}
		label := lineLabel.FindString(line)
		all = append(all, linesOf(plaintext.Wrap(label, line[len(label):], s.Width))...)
	}
	return all
}

func (s Screen) summary() []part {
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
	noDaemons := none
	if len(s.Unread) > 0 {
		noDaemons = "not known"
	}
	workloads := none
	if s.Workloads.Total > 0 {
		workloads = totalWith(s.Workloads.Total, workloadTroubles(s.Workloads))
	}
	state := string(s.State)
	if s.State == healthrules.Healthy && (s.IsPartlyChecked() || len(s.Unchecked) > 0) {
		state += " as far as it was checked; an outage can go unnoticed"
	}
	if s.Mistakes > 0 && s.State != healthrules.Unhealthy {
		state += "; the mistakes above fail only health -n " + plaintext.FirstFew(s.NamespacesWithMistakes, 1)
	}
	line := func(r rank, name, text string) part {
		return part{rank: r, name: name, lines: s.wrapped([]string{text})}
	}
	return []part{
		line(always, "", "State:      "+state),
		line(mainCounts, "counts", "Daemons:    "+cmp.Or(strings.Join(daemons, ", "), noDaemons)),
		line(settings, "versions", "Versions:   "+strings.Join(append(versions, s.Version+" (this command)"), ", ")),
		line(mainCounts, "counts", "Workloads:  "+workloads),
		line(settings, "counts", "Objects:    "+cmp.Or(strings.Join(objects, ", "), noObjects)),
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

// networks returns a part for each row of the table. The first one begins with an empty line and the header.
func (s Screen) networks() (parts []part) {
	if len(s.Networks) == 0 {
		return nil
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "NETWORK\tSEGMENT\tNODES\tWORKLOADS\tLEASES FROM\tPROBLEMS")
	for _, n := range s.Networks {
		fmt.Fprint(table, "\n", strings.Join(s.networkRow(n), "\t"))
	}
	_ = table.Flush() // A strings.Builder doesn't fail.
	lines := linesOf(b.String())
	for i, n := range s.Networks {
		row := part{rank: otherNetworks, name: aNetwork, lines: []string{lines[i+1]}}
		if i == 0 || i < mostFaultyNetworks && n.HasFault() {
			row.rank = worstNetworks
		}
		parts = append(parts, row)
	}
	parts[0].lines = slices.Insert(parts[0].lines, 0, "", lines[0])
	return parts
}

// mostFaultyNetworks is how many networks with a fault matter more than the versions.
const mostFaultyNetworks = 5

func (s Screen) networkRow(n healthrules.NetworkHealth) []string {
	segment := n.PhysicalNetwork
	if n.VLAN != 0 {
		segment += fmt.Sprint("/", n.VLAN)
	}
	if n.Topology == podnet.TopologyLayer2 || n.Topology == podnet.TopologyLayer3 {
		segment = n.Topology
	}
	servers := strings.Join(n.Servers, ",")
	if s.isBrief() && len(n.Servers) > 1 && len(servers) > s.Width/4 {
		servers = fmt.Sprintf("%s +%d", n.Servers[0], len(n.Servers)-1)
	}
	problems := strings.Join(append(workloadTroubles(n.Workloads), n.Problems...), ", ")
	if problems == "" && len(s.Unread) > 0 {
		problems = "unknown"
	}
	if n.IsPartlyChecked {
		problems = strings.TrimPrefix(problems+", turned off", ", ")
	}
	name := n.Name
	if s.isBrief() { // One long name would widen all rows. The findings have it whole.
		name = plaintext.Shorten(plaintext.Escape(name), s.Width/2)
	}
	row := []string{name, segment, strconv.Itoa(n.Nodes), strconv.Itoa(n.Workloads.Total), servers, problems}
	for i, cell := range row {
		row[i] = cmp.Or(plaintext.Line(cell), "-")
	}
	return row
}

// listed returns a line for each of some items, or on a terminal one line with the first.
func (s Screen) listed(label string, items []string) (lines []string) {
	if len(items) > 1 && s.isBrief() {
		return []string{fmt.Sprintf("%s (%d in all): %s", label, len(items), plaintext.Line(items[0]))}
	}
	for _, item := range items {
		lines = append(lines, label+": "+plaintext.Line(item))
	}
	return lines
}

// findings returns a part for each fault, as trace prints it. With Full, each of its cases has its own.
func (s Screen) findings() (parts []part) {
	faults, mistakes := s.Apart()
	groups := append(groupFindings(faults), groupFindings(mistakes)...)
	if s.Full {
		var cases []group
		for _, g := range groups {
			cases = append(cases, g.cases()...)
		}
		groups = cases
	} else {
		groups = foldByCause(groups)
	}
	for i, g := range groups {
		observed, causes, remedies := g.example().Paragraphs(s.Now, s.Width)
		lines := linesOf(plaintext.Wrap("", g.heading(), s.Width) + observed + causes + remedies + s.otherCases(g))
		if i == 0 {
			parts = append(parts, part{rank: always, lines: lines})
			continue
		}
		if !s.isBrief() {
			lines = slices.Insert(lines, 0, "")
		}
		parts = append(parts, part{rank: furtherFindings, name: aFinding, reason: g.reason, lines: lines})
	}
	return parts
}

// otherCases returns the paragraph that names whom else a fault concerns, or "".
func (s Screen) otherCases(g group) (text string) {
	var lines []string
	if others := g.subjects()[1:]; len(others) > 0 {
		lines = append(lines, plaintext.FirstFew(others, 1))
	}
	for _, other := range g.sameCause {
		lines = append(lines, other.heading())
	}
	label := "also:"
	for i, line := range lines {
		if i == len(lines)-1 {
			line += " (--full prints each case)"
		}
		text += plaintext.Wrap(fmt.Sprintf("  %-12s", label), line, s.Width)
		label = ""
	}
	return text
}

func linesOf(text string) []string { return strings.Split(strings.TrimSuffix(text, "\n"), "\n") }

// resourceParts returns a part for each of the resources. Those that ask for a node to be cordoned matter most.
func (s Screen) resourceParts() (parts []part) {
	for i, line := range s.resources() {
		p := part{rank: settings, name: "offered resources", lines: s.wrapped([]string{line})}
		if i == 0 || len(s.Resources[i].CannotStartOn) > 0 { // The first has the label.
			p.rank = toActOn
		}
		parts = append(parts, p)
	}
	return parts
}

// resources returns a line for each resource, with the nodes that offer it and those that don't.
func (s Screen) resources() (lines []string) {
	for i, r := range s.Resources {
		label := "            "
		if i == 0 {
			label = "Offered:    "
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

// nodeNames names some nodes. On a terminal, it only counts many.
func (s Screen) nodeNames(nodes []string) string {
	if len(nodes) == 0 || len(nodes) > 2 && s.isBrief() {
		return plaintext.Count(len(nodes), "node")
	}
	return plaintext.FirstFew(nodes, len(nodes))
}
