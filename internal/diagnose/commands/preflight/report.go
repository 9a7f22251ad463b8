// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Report is the result of Analyze. Its texts have no control characters, but for the line breaks of Command.
type Report struct {
	Found   []Item `json:"found"`
	Unknown []Item `json:"unknown"`
	// ToDo is what the user has to do before Command.
	ToDo []string `json:"todo,omitempty"`
	// Form and Command are empty if no installation is known to fit.
	Form    installation.Form `json:"form,omitempty"`
	Command string            `json:"command,omitempty"`
}

// Item is what is known about one subject, or why nothing is.
type Item struct {
	Subject string `json:"subject"`
	Text    string `json:"text"`
}

func (r *Report) found(subject, format string, args ...any) {
	r.Found = append(r.Found, Item{Subject: subject, Text: podnet.Printable(fmt.Sprintf(format, args...))})
}

func (r *Report) unknown(subject, format string, args ...any) {
	r.Unknown = append(r.Unknown, Item{Subject: subject, Text: podnet.Printable(fmt.Sprintf(format, args...))})
}

func (r *Report) todo(format string, args ...any) {
	r.ToDo = append(r.ToDo, podnet.Printable(fmt.Sprintf(format, args...)))
}

// Text returns the report for a terminal.
func (r Report) Text() string {
	var b strings.Builder
	b.WriteString("Found:\n")
	writeItems(&b, r.Found)
	b.WriteString("\nCould not find out:\n")
	writeItems(&b, r.Unknown)
	if len(r.ToDo) > 0 {
		fmt.Fprintf(&b, "\nBefore you install:\n  %s\n", strings.Join(r.ToDo, "\n  "))
	}
	if r.Command != "" {
		fmt.Fprintf(&b, "\nThe form %s fits. To install it, run in the checkout:\n\n%s\n", r.Form, r.Command)
	}
	return b.String()
}

func writeItems(b *strings.Builder, items []Item) {
	for _, item := range items {
		fmt.Fprintf(b, "  %-22s%s\n", item.Subject, item.Text)
	}
}

// helmCommand is the command that installs the chart from the checkout. Values are set by --set-literal, for
// which neither a comma nor a number means anything.
type helmCommand struct {
	options    Options
	valuesFile string   // in the chart's folder; "" for none
	values     []string // words of the shell
	enabled    []string // names of values that are true, which --set-literal would make strings
}

func (h *helmCommand) set(name, value string) {
	h.values = append(h.values, shellWord(name+"="+value))
}

func (h *helmCommand) enable(name string) {
	h.enabled = append(h.enabled, name)
}

// setFromShell sets a value to what the user's shell makes of an expression.
func (h *helmCommand) setFromShell(name, expression string) {
	h.values = append(h.values, name+`="`+expression+`"`)
}

func (h *helmCommand) String() string {
	lines := []string{"helm install ovn-dhcp-ipam deploy/chart --namespace " + shellWord(h.options.Namespace) + " --create-namespace"}
	if h.options.Kubeconfig != "" {
		lines = append(lines, "--kubeconfig "+shellWord(h.options.Kubeconfig))
	}
	if h.options.Context != "" {
		lines = append(lines, "--kube-context "+shellWord(h.options.Context))
	}
	for _, flag := range h.options.HelmFlags {
		lines = append(lines, shellWord(flag))
	}
	if h.valuesFile != "" {
		lines = append(lines, "--values deploy/chart/"+h.valuesFile)
	}
	for _, value := range h.values {
		lines = append(lines, "--set-literal "+value)
	}
	for _, name := range h.enabled {
		lines = append(lines, "--set "+name+"=true")
	}
	return strings.Join(lines, " \\\n    ")
}

var plainWord = regexp.MustCompile(`^[\w./:=,@-]+$`)

// shellWord quotes a text from the cluster, so that it is one word to the shell and plain text to the terminal.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(plaintext.Escape(text), "'", `'\''`) + "'"
}
