// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"encoding/json"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// releaseName is the name under which the command installs the chart.
const releaseName = "ovn-dhcp-ipam"

// helmCommand is the command that installs the chart from the checkout. Values are set by --set-literal, for
// which neither a comma nor a number means anything.
type helmCommand struct {
	options    Options
	valuesFile string   // in the chart's folder; "" for none
	values     []string // words of the shell
	enabled    []string // names of values that are true, which --set-literal would make strings
	objects    []string // words of the shell with values in JSON, all of which are for admission
	steps      []string // commands that must succeed first
	// hasNamespace says that the namespace exists after the steps.
	hasNamespace bool
}

func (h *helmCommand) set(name, value string) {
	h.values = append(h.values, shellWord(name+"="+value))
}

// setJSON sets a map or a list, whose keys may have dots.
func (h *helmCommand) setJSON(name string, value any) {
	h.objects = append(h.objects, shellWord(name+"="+compactJSON(value)))
}

// compactJSON takes maps, lists and the API's types, which can always be encoded.
func compactJSON(value any) string {
	encoded, _ := json.Marshal(value)
	return string(plaintext.JSON(encoded))
}

func (h *helmCommand) before(command string) {
	h.steps = append(h.steps, command)
}

func (h *helmCommand) enable(name string) {
	h.enabled = append(h.enabled, name)
}

// setFromShell sets a value to what the user's shell makes of an expression.
func (h *helmCommand) setFromShell(name, expression string) {
	h.values = append(h.values, name+`="`+expression+`"`)
}

func (h *helmCommand) String() string {
	if h.hasNamespace {
		return h.text("install", "")
	}
	return h.text("install", " --create-namespace")
}

// upgrade returns the command that gives an existing release only what gets its pods past admission, or "" if they need nothing.
func (h *helmCommand) upgrade() string {
	if len(h.objects) == 0 {
		return strings.Join(h.steps, " &&\n")
	}
	changes := helmCommand{options: h.options, objects: h.objects, steps: h.steps}
	return changes.text("upgrade", " --reuse-values")
}

// text returns the steps, and then one of Helm's commands. flags go on its first line.
func (h *helmCommand) text(verb, flags string) string {
	lines := []string{"helm " + verb + " " + releaseName + " deploy/chart --namespace " + shellWord(h.options.Namespace) + flags}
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
	for _, object := range h.objects {
		lines = append(lines, "--set-json "+object)
	}
	return strings.Join(append(slices.Clone(h.steps), strings.Join(lines, " \\\n    ")), " &&\n")
}

// shellWord quotes a text from the cluster, so that it is one word to the shell and plain text to the terminal.
func shellWord(text string) string { return shellescape.Quote(plaintext.Escape(text)) }

// kubectl returns a command with the flags that choose the user's cluster.
func (a *analysis) kubectl(arguments string) string {
	words := []string{"kubectl", arguments}
	if a.options.Kubeconfig != "" {
		words = append(words, "--kubeconfig", shellWord(a.options.Kubeconfig))
	}
	if a.options.Context != "" {
		words = append(words, "--context", shellWord(a.options.Context))
	}
	for _, flag := range a.options.KubectlFlags {
		words = append(words, shellWord(flag))
	}
	return strings.Join(words, " ")
}
