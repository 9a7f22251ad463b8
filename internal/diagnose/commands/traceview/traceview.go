// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package traceview has the result of "trace" for a pod or virtual machine, and prints it.
package traceview

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Attachment is what is printed for one attachment.
type Attachment struct {
	Pod      string       `json:"pod"`
	Network  string       `json:"network"`
	Findings []assess.Row `json:"findings"`
	Packets  []assess.Row `json:"packets,omitempty"`
	// Needs is what the site must provide.
	Needs []string `json:"needs,omitempty"`
	// Notes says what a reader of the policies would not expect.
	Notes []string `json:"notes,omitempty"`
	// Assessment is the conclusion from all checks.
	Assessment []finding.Finding `json:"assessment"`
	// NotAsked says that the user may not ask the daemons. Status then has the attachment as status lists it, and
	// also if the node's observer trace is turned off.
	NotAsked bool               `json:"notAsked,omitempty"`
	Status   *status.Attachment `json:"status,omitempty"`
	// PoliciesUnread says that such a user could not read the policies either, so that an invalid one may block the pod.
	PoliciesUnread bool `json:"policiesUnread,omitempty"`
	// DisabledObservers are those in the node daemon's answer. Status has only some of them.
	DisabledObservers observer.Set `json:"-"`
}

// Failure returns an error if a check has failed, if some of the attachment's traffic is lost, or if a starting pod has no address.
func (t Attachment) Failure() error {
	if stop := cmp.Or(assess.Stop(t.Findings), assess.Stop(t.Packets)); stop != nil {
		return fmt.Errorf("pod %s, network %s: failed at: %s", t.Pod, t.Network, stop.Place)
	}
	for _, f := range t.Assessment {
		if f.Impact == finding.Outage {
			return fmt.Errorf("pod %s, network %s: outage: %s", t.Pod, t.Network, f.Reason)
		}
	}
	if t.isStartingUnchecked() {
		return fmt.Errorf("pod %s, network %s: the pod is still starting, and has no address yet", t.Pod, t.Network)
	}
	return nil
}

// isStartingUnchecked reports whether the pod waits for a CNI call whose check is turned off. Scripts must not take that for success.
func (t Attachment) isStartingUnchecked() bool {
	isCallOff := func(row assess.Row) bool { return row.Place == finding.PlaceCall && row.TurnedOff != "" }
	isStarting := func(f finding.Finding) bool { return f.Reason == podevent.PodStarting }
	return slices.ContainsFunc(t.Findings, isCallOff) && slices.ContainsFunc(t.Assessment, isStarting)
}

// Text returns the trace for a terminal: the findings, and then the checks.
func (t Attachment) Text(now time.Time, width int) string { return t.TextAfter(nil, now, width) }

// TextAfter is Text below the traces of the pod's other attachments. Its checks only refer to a finding that those have printed.
func (t Attachment) TextAfter(earlier []Attachment, now time.Time, width int) string {
	news := slices.DeleteFunc(slices.Clone(t.Assessment), func(f finding.Finding) bool {
		return slices.ContainsFunc(earlier, func(other Attachment) bool { return other.has(f) })
	})
	text := findingsText(news, now, width) + checkLines(t.folded(t.shown(assess.Relevant(t.Findings))), t.Assessment, width)
	if packets := t.shown(t.Packets); len(packets) > 0 {
		text += "packets from the pod's interface\n" + checkLines(packets, t.Assessment, width)
	}
	if len(t.Needs) > 0 {
		text += "the physical network must provide\n"
	}
	for _, need := range t.Needs {
		text += plaintext.Wrap("  * ", need, width)
	}
	for _, note := range t.Notes {
		text += plaintext.Wrap("note: ", note, width)
	}
	return text + t.recordedLine(width) + t.unaskedLine() + t.summary()
}

// has reports whether a trace has the same fault of a node or daemon as another attachment's.
func (t Attachment) has(f finding.Finding) bool {
	isShared := f.Subject.Kind == finding.Node || f.IsOfNode() || f.Dependency != "" || f.Reason == podevent.ControllerNotReady
	return isShared && slices.ContainsFunc(t.Assessment, func(own finding.Finding) bool {
		return own.Reason == f.Reason && own.Impact == f.Impact && own.Message() == f.Message() && own.Advice() == f.Advice()
	})
}

// findingsText returns findings and the heading of the checks below them, or "" if there is no finding.
func findingsText(findings []finding.Finding, now time.Time, width int) string {
	if len(findings) == 0 {
		return ""
	}
	return finding.Text(findings, now, width) + "\nchecks\n"
}

// folded returns the checks of a trace. If it fails, one row counts those that have passed, and the skipped ones are left out.
// The pod and the network keep their rows, which name the node and the VLAN.
func (t Attachment) folded(rows []assess.Row) []assess.Row {
	if t.Failure() == nil {
		return rows
	}
	var kept, passed []assess.Row
	for _, row := range rows {
		switch {
		case row.Verdict == assess.OK && row.Place != finding.PlacePod && row.Place != finding.PlaceNetwork:
			passed = append(passed, row)
		case row.Verdict != assess.Skipped:
			kept = append(kept, row)
		}
	}
	if len(passed) == 0 {
		return kept
	}
	count := passed[0]
	count.Place = plaintext.Count(len(passed), "more check")
	count.Evidence = "-o yaml lists all checks"
	return slices.Insert(kept, min(len(kept), slices.Index(rows, passed[0])), count)
}

// checkLines returns the results of checks. One that a finding above it has told only names that finding.
func checkLines(rows []assess.Row, above []finding.Finding, width int) (text string) {
	for _, row := range rows {
		if i := slices.IndexFunc(above, func(f finding.Finding) bool { return f.Message() == row.Evidence }); i >= 0 {
			row.Evidence = "see " + above[i].Reason + " above"
			if row.TurnedOff != "" {
				row.Evidence = "this check is turned off; " + row.Evidence
				row.Remedy = ""
			}
		}
		text += plaintext.Wrap(assess.Columns(row), row.Evidence, width)
		if row.Verdict == assess.Unknown && row.Remedy != "" {
			text += fmt.Sprintln("    what to do:", plaintext.Line(row.Remedy)) // It may end in a command, which must stay on one line.
		}
	}
	return text
}

// summary returns the line that ends the checks, unless something has failed.
func (t Attachment) summary() string {
	isNotAsked := func(row assess.Row) bool {
		return row.Place == finding.PlaceDaemon && row.Verdict == assess.Unknown
	}
	switch {
	case t.Failure() != nil, t.NotAsked:
		return ""
	case slices.ContainsFunc(t.Findings, isNotAsked):
		return "nothing has failed, but most checks need the daemons, which were not asked\n"
	}
	return assess.Summary(slices.Concat(t.Findings, t.Packets))
}

// shown returns the checks that get a line. Without the daemons, one line stands for all that have no result,
// except for that of the NAD, which needs another right.
func (t Attachment) shown(rows []assess.Row) []assess.Row {
	return slices.DeleteFunc(slices.Clone(rows), func(row assess.Row) bool {
		return t.NotAsked && row.Verdict == assess.Unknown && row.TurnedOff == "" && row.Place != finding.PlaceNetwork
	})
}

// recordedLine returns what status knows, for a trace that lacks the node's answer.
func (t Attachment) recordedLine(width int) string {
	a := t.Status
	if a == nil || a.MAC == "" {
		return ""
	}
	disabled := t.DisabledObservers
	if len(disabled) == 0 {
		disabled = observer.SetOf(a.DisabledObservers)
	}
	const turnedOff = "turned-off" // The table of status has the same word.
	reachability := a.Reachability
	if reachability == status.ReachabilityUnknown && !assess.ChecksReachability(disabled) {
		reachability = turnedOff
	}
	recorded := fmt.Sprintf("MAC address %s, reachability: %s", a.MAC, reachability)
	switch {
	case a.Audit == nil:
	case a.Audit.State == assess.AuditPending && disabled.Has(observer.Audit):
		recorded += ", audit mode: " + turnedOff
	default:
		recorded += ", audit mode: " + a.Audit.State
	}
	if len(disabled) > 0 {
		recorded += "; observers turned off: " + disabled.String()
	}
	line := plaintext.Wrap("last recorded: ", recorded, width)
	if len(a.Findings) > 0 && disabled.Has(observer.Trace) {
		line += assess.TraceIsLimited + "\n"
	}
	return line
}

// unaskedLine returns the line that takes the place of the checks which need the daemons.
func (t Attachment) unaskedLine() string {
	if !t.NotAsked {
		return ""
	}
	all := slices.Concat(t.Findings, t.Packets)
	unchecked := plaintext.Count(len(all)-len(t.shown(all)), "step")
	if t.PoliciesUnread {
		unchecked += ", including the policies"
	}
	return fmt.Sprintf("not checked: %s, for lack of rights such as pods/exec on the daemons\n", unchecked)
}

// Changes returns the text of what has changed since some earlier traces, or "" if no check has.
func (t Attachment) Changes(before []Attachment, now time.Time, width int) string {
	changed := changedFindings(before, t)
	if len(changed) == 0 {
		return ""
	}
	news := newAdvice(before, t)
	return findingsText(news, now, width) + checkLines(changed, news, width)
}

// changedFindings returns an attachment's findings that have a new verdict or remedy, or count further dropped frames.
// The evidence of other findings has times that change with each check.
func changedFindings(before []Attachment, now Attachment) []assess.Row {
	shown := func(t Attachment) []assess.Row {
		return append(assess.Relevant(t.Findings), t.Packets...)
	}
	known := shown(earlierTrace(before, now))
	return slices.DeleteFunc(shown(now), func(f assess.Row) bool {
		return slices.ContainsFunc(known, func(old assess.Row) bool {
			if f.Place != finding.PlaceDrops && f.Place != finding.PlaceAudit {
				old.Evidence = f.Evidence
			}
			return old == f
		})
	})
}

// newAdvice returns the part of an attachment's assessment that has a new reason, impact or remedy.
func newAdvice(before []Attachment, now Attachment) []finding.Finding {
	known := earlierTrace(before, now).Assessment
	return slices.DeleteFunc(slices.Clone(now.Assessment), func(f finding.Finding) bool {
		return slices.ContainsFunc(known, func(old finding.Finding) bool {
			return old.Reason == f.Reason && old.Impact == f.Impact && reflect.DeepEqual(old.Remedies, f.Remedies)
		})
	})
}

// earlierTrace returns the last trace of the same attachment, or the zero value.
func earlierTrace(before []Attachment, now Attachment) Attachment {
	for _, t := range before {
		if t.Pod == now.Pod && t.Network == now.Network {
			return t
		}
	}
	return Attachment{}
}
