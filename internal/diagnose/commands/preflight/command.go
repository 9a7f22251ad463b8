// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"regexp"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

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
