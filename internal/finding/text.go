// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// Message returns the observations and causes in one line, for an Event, an entry or a table.
func (f Finding) Message() string {
	var parts []string
	for _, o := range f.Observations {
		parts = append(parts, o.Text)
	}
	if len(f.Causes) > 0 {
		parts = append(parts, f.describeCauses())
	}
	return strings.Join(parts, "; ")
}

func (f Finding) describeCauses() string {
	switch {
	case f.Causes[0] == UnknownCause:
		return UnknownCause.Text
	case len(f.Causes) == 1:
		return "cause: " + f.Causes[0].Text
	}
	var causes []string
	for _, c := range f.Causes {
		causes = append(causes, f.numberOf(c.Name)+c.Text)
	}
	return "the cause is one of: " + strings.Join(causes, "; ")
}

// numberOf returns the number that ties one of several causes to its remedies, such as "(2) ", or else "".
func (f Finding) numberOf(cause string) string {
	i := slices.IndexFunc(f.Causes, func(c Cause) bool { return c.Name == cause })
	if i < 0 || len(f.Causes) == 1 {
		return ""
	}
	return fmt.Sprintf("(%d) ", i+1)
}

// Advice returns the remedies in one line, without their changes.
func (f Finding) Advice() string {
	var parts []string
	for i := range f.Remedies {
		parts = append(parts, f.describeRemedy(i))
	}
	return strings.Join(parts, "; ")
}

func (f Finding) describeRemedy(i int) string {
	r := f.Remedies[i]
	if i > 0 && f.Remedies[i-1].Cause == r.Cause {
		return "or " + r.Text
	}
	return f.numberOf(r.Cause) + r.Text
}

// These clauses end messages in Events and entries, and refer their reader to trace.
const (
	SeeTraceForGrant       = "; trace shows whether it can be granted"
	SeeTraceForRemedy      = "; trace shows what to do"
	SeeTraceForAlternative = "; if that is not an option, trace shows what to do"
)

var headings = map[Impact]string{Outage: "OUTAGE", AtRisk: "AT RISK", Advice: "advice"}

// Heading returns the words with which a finding of this impact begins in a terminal.
func (i Impact) Heading() string { return headings[i] }

// Text returns findings for a terminal of some width, each after an empty line. Changes are YAML at the left margin, so that
// they can be copied.
func Text(findings []Finding, now time.Time, width int) string {
	var b strings.Builder
	for _, f := range findings {
		b.WriteString("\n" + f.text(now, width))
	}
	return b.String()
}

func (f Finding) text(now time.Time, width int) string {
	observed, causes, remedies := f.Paragraphs(now, width)
	return plaintext.Wrap(f.Impact.Heading()+": ", fmt.Sprintf("%s (%s)", f.Reason, f.Subject), width) + observed + causes + remedies
}

// Paragraphs returns the lines that Text prints below the heading.
func (f Finding) Paragraphs(now time.Time, width int) (observed, causes, remedies string) {
	item := func(continues bool, label, text string) string {
		if continues {
			label = ""
		}
		return plaintext.Wrap(fmt.Sprintf("  %-12s", label), text, width)
	}
	for i, o := range f.Observations {
		observed += item(i > 0, "observed:", o.Text+o.age(now))
	}
	why := "why:"
	if len(f.Causes) > 1 {
		why = "one of:"
	}
	for i, c := range f.Causes {
		causes += item(i > 0, why, f.numberOf(c.Name)+c.Text)
	}
	for i, r := range f.Remedies {
		remedies += item(i > 0 && len(f.Remedies[i-1].Changes) == 0, "what to do:", f.describeRemedy(i))
		for _, change := range r.Changes {
			remedies += change.YAML()
		}
		if len(r.Changes) > 0 {
			remedies += "...\n" // This ends a YAML document.
		}
	}
	return observed, causes, remedies
}

func (s Subject) String() string {
	name := s.Name
	if s.Namespace != "" {
		name = s.Namespace + "/" + name
	}
	segment := cmp.Or(s.Segment, "network "+s.Network)
	switch {
	case s.Kind == Node:
		return "node " + s.Node
	case s.Kind == Segment && s.Node != "":
		return fmt.Sprintf("%s, on node %s", segment, s.Node)
	case s.Kind == Segment:
		return segment
	case s.Kind == Workload:
		return "pod " + name
	case s.Kind == Installation:
		return "the installation"
	}
	return fmt.Sprintf("%s %s", s.Kind, name)
}

// present is the age up to which an observation counts as made just now.
const present = 30 * time.Second

// age returns a last clause with the times of an observation, or "" if they say nothing.
func (o Observation) age(now time.Time) string {
	var times []string
	if !o.Since.IsZero() && now.Sub(o.Since) > present {
		times = append(times, fmt.Sprintf("first seen %v ago", now.Sub(o.Since).Round(time.Second)))
	}
	if !o.Time.IsZero() && now.Sub(o.Time) > present {
		times = append(times, fmt.Sprintf("last seen %v ago", now.Sub(o.Time).Round(time.Second)))
	}
	if len(times) == 0 {
		return ""
	}
	return " (" + strings.Join(times, ", ") + ")"
}

// YAML returns the change as a document, with a comment that has the command for it.
func (c Change) YAML() string {
	command, content := "kubectl apply -f FILE", c.Object
	if c.Patch != nil {
		command, content = c.Patch.command(), c.Patch.Merge
	}
	return fmt.Sprintf("---\n# %s\n%s", plaintext.Escape(command), printableYAML(content))
}

func (p Patch) command() string {
	resource := strings.ToLower(p.Kind)
	if group, _, hasGroup := strings.Cut(p.APIVersion, "/"); hasGroup {
		resource = p.Kind + "." + group
	}
	if !IsObjectName(p.Name) {
		p.Name = "NAME"
	}
	words := []string{"kubectl", "patch", resource, p.Name}
	if p.Namespace != "" {
		words = append(words, "-n", p.Namespace)
	}
	return shellescape.QuoteCommand(append(words, "--type", "merge", "--patch-file", "FILE"))
}

// printableYAML uses flow style if some text has to be escaped, because the YAML library prints bidirectional overrides as they are.
func printableYAML(content map[string]any) string {
	data, err := json.Marshal(content)
	if err != nil {
		return "# " + plaintext.Line(err.Error()) + "\n"
	}
	block, err := yaml.JSONToYAML(data)
	if err != nil || plaintext.Escape(string(data)) != string(data) {
		return string(plaintext.FlowYAML(data)) + "\n"
	}
	return string(block)
}
