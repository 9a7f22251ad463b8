// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// fault is what the findings of a group have in common besides their network.
type fault struct {
	kind           finding.Kind
	impact         finding.Impact
	reason, causes string
}

func faultOf(f finding.Finding) fault {
	if f.Reason == podevent.FailedCreatePodSandBox || f.Reason == podevent.NotAttached {
		return fault{f.Subject.Kind, f.Impact, f.Reason, wordingOf(f.Message())}
	}
	if kuberules.Explains(f) && f.Reason != podevent.NodeNotReady { // Such a finding already stands for all pods with its fault.
		return fault{f.Subject.Kind, f.Impact, f.Reason, f.Causes[0].Text}
	}
	causes := []string{f.Dependency}
	for _, c := range f.Causes {
		causes = append(causes, c.Name)
	}
	slices.Sort(causes)
	return fault{f.Subject.Kind, f.Impact, f.Reason, strings.Join(causes, ",")}
}

// wordingOf returns the words of an error that has no reason of its own, without names and numbers. The result only chooses
// which errors one example can stand for.
func wordingOf(message string) string {
	words := slices.DeleteFunc(strings.Fields(message), func(word string) bool { return strings.ContainsAny(word, `0123456789/"`) })
	return strings.Join(words, " ")
}

// group has the findings of one fault on one network, or on all networks if the fault is that of a node.
type group struct {
	fault
	// network is that of the first finding. It is nil for findings that belong to none, such as those of a daemon.
	network *healthrules.NetworkHealth
	// networks has the names of those of all findings.
	networks sets.Set[string]
	findings []finding.Finding
	// sameCause are the later groups that this one stands for.
	sameCause []group
	// repeats counts the earlier groups with the same fault.
	repeats int
	// turn counts the earlier groups that, like this one, are only about the workloads of one namespace.
	turn int
}

// groupFindings returns the groups: daemons that don't run, failed dependencies, and then outages. Within an impact, every fault
// comes once before any comes again, so that one on many networks hides no other.
func groupFindings(h healthrules.Health) (groups []group) {
	networks := map[string]*healthrules.NetworkHealth{} // by NAD
	for i, n := range h.Networks {
		for _, nad := range n.NADs {
			networks[nad] = &h.Networks[i]
		}
	}
	counts := map[fault]int{}
	for _, f := range h.Findings {
		own := faultOf(f)
		network := networks[podnet.NADName(f.Subject.Network)]
		i := slices.IndexFunc(groups, func(g group) bool {
			return g.network == network && g.fault == own || repeatsController(g.findings[0], f) || repeatsNodeFault(g.findings[0], f)
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, group{fault: own, network: network, networks: sets.New[string](), repeats: counts[own]})
			counts[own]++
		}
		groups[i].add(f, network)
	}
	slices.SortStableFunc(groups, func(a, b group) int { return cmp.Or(a.rank()-b.rank(), a.repeats-b.repeats) })
	return takeTurns(groups)
}

// add adds a finding. What a node has recorded becomes the example, rather than an Event, which a pod's owner can write.
func (g *group) add(f finding.Finding, network *healthrules.NetworkHealth) {
	if network != nil {
		g.networks.Insert(network.Name)
	}
	if g.kind != finding.Workload || f.Subject.Kind == finding.Workload {
		g.findings = append(g.findings, f)
		return
	}
	g.kind = f.Subject.Kind
	g.findings = slices.Insert(g.findings, 0, f)
}

// foldByCause lets the first group with some likeliest cause stand for the others on its network. A stopped DHCP server, for
// example, has one reason for the workloads that can't start, and another for those that can't renew their leases.
func foldByCause(groups []group) (folded []group) {
	for _, g := range groups {
		cause, isKnown := g.findings[0].LikeliestCause()
		i := slices.IndexFunc(folded, func(first group) bool {
			its, _ := first.findings[0].LikeliestCause()
			return first.network == g.network && its.Name == cause.Name
		})
		if i < 0 || !isKnown || g.network == nil {
			folded = append(folded, g)
			continue
		}
		folded[i].sameCause = append(folded[i].sameCause, g)
	}
	return folded
}

// takeTurns keeps one namespace from filling the screen, since its users can write Events with any reason.
func takeTurns(groups []group) []group {
	turns := map[string]int{}
	for i, g := range groups {
		namespace := g.findings[0].Subject.Namespace
		isOfOthers := func(f finding.Finding) bool { return f.Subject.Namespace != namespace }
		if g.kind == finding.Workload && !slices.ContainsFunc(g.findings, isOfOthers) {
			groups[i].turn = turns[namespace]
			turns[namespace]++
		}
	}
	const share = 2 // About so many groups fit on a screen.
	slices.SortStableFunc(groups, func(a, b group) int {
		return cmp.Or(a.turn/share-b.turn/share, a.rank()-b.rank(), max(a.turn, a.repeats)-max(b.turn, b.repeats))
	})
	return groups
}

func (g group) rank() int {
	switch {
	case assess.ComesFirst(g.findings[0]):
		return -1
	case assess.ComesLast(g.findings[0]):
		return 3
	case g.findings[0].Dependency != "":
		return 0
	case g.impact == finding.Outage:
		return 1
	}
	return 2
}

// subjects returns whom a group is about, beginning with its example.
func (g group) subjects() (subjects []string) {
	if len(g.findings) > 1 && repeatsController(g.findings[0], g.findings[1]) {
		return []string{finding.Subject{Kind: finding.Daemon, Name: podevent.ControllerComponent}.String()}
	}
	seen := sets.New[string]()
	for _, f := range g.findings {
		subject := f.Subject.String()
		if len(g.networks) > 1 && f.Subject.Kind == finding.Segment {
			subject = "node " + f.Subject.Node
		}
		if !seen.Has(subject) {
			seen.Insert(subject)
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

func (g group) heading() string {
	subjects := g.subjects()
	whom := subjects[0]
	if len(subjects) > 1 {
		whom = fmt.Sprintf("%d cases, such as %s", len(subjects), whom)
	}
	heading := fmt.Sprintf("%s: %s (%s)", g.impact.Heading(), g.reason, whom)
	switch {
	case len(g.networks) > 1:
		return heading + " on networks " + strings.Join(sets.List(g.networks), ", ")
	case g.network == nil, g.kind == finding.Network, g.kind == finding.Segment:
		return heading
	}
	return heading + " on network " + g.network.Name
}

// example returns the finding that stands for the group. It includes what the same node has seen on the other networks.
func (g group) example() finding.Finding {
	example := g.findings[0]
	for _, f := range g.findings[1:] {
		if len(g.networks) < 2 || f.Subject.Kind != finding.Segment || f.Subject.Node != example.Subject.Node {
			continue
		}
		for _, o := range f.Observations {
			if !slices.ContainsFunc(example.Observations, func(known finding.Observation) bool { return known.Text == o.Text }) {
				example.Observations = append(slices.Clip(example.Observations), o)
			}
		}
	}
	return example
}

// cases divides a group into those of its subjects. A node's fault on several networks is one case.
func (g group) cases() (cases []group) {
	ofNode := map[string]int{}
	for _, f := range g.findings {
		isShared := f.Subject.Kind == finding.Segment && f.IsOfNode()
		i, isKnown := ofNode[f.Subject.Node]
		if !isShared || !isKnown {
			i = len(cases)
			cases = append(cases, group{fault: faultOf(f), networks: sets.New[string]()})
		}
		if isShared {
			ofNode[f.Subject.Node] = i
			cases[i].networks.Insert(f.Subject.Network)
		}
		cases[i].findings = append(cases[i].findings, f)
	}
	return cases
}

// repeatsNodeFault reports whether two findings need the same repair of a node, whatever their networks.
func repeatsNodeFault(a, b finding.Finding) bool {
	return a.Reason == b.Reason && a.Impact == b.Impact && a.IsOfNode() && b.IsOfNode() && a.Advice() == b.Advice()
}

// repeatsController reports whether two nodes have the same finding about one central controller, whatever its impact on each.
func repeatsController(a, b finding.Finding) bool {
	isOfNode := a.Subject.Kind == finding.Node && b.Subject.Kind == finding.Node
	return isOfNode && a.Reason == podevent.ControllerNotReady && b.Reason == a.Reason && a.Message() == b.Message()
}

// reasonsOf returns the distinct reasons of some groups.
func reasonsOf(groups []group) (reasons []string) {
	for _, g := range groups {
		if !slices.Contains(reasons, g.reason) {
			reasons = append(reasons, g.reason)
		}
	}
	return reasons
}
