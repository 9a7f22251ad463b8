//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
)

// waitForManual runs a page's command of kubectl or the plugin as the administrator, until it prints what the page
// shows. The command is split at spaces. more has arguments that only a lab needs, such as those of socketArgs.
func (w *world) waitForManual(o manual.Output, more ...string) {
	w.t.Helper()
	dir := w.t.TempDir()
	words := strings.Fields(o.Command)
	program := filepath.Join(dir, "kubectl-ovn_dhcp") // Under this name, the program behaves as the plugin.
	w.must(os.Symlink(w.plainProduct(), program))
	args := words[2:]
	if words[1] != "ovn-dhcp" {
		program = kube.Tool(w.t, "kubectl")
		args = slices.Concat(words[1:], []string{"--cache-dir", dir})
	}
	args = slices.Concat(args, more, []string{w.sourceFlag})
	manual.Shows(w.t, o, func() string {
		out, _ := w.Lab.Nodes[0].Command(w.t.Context(), program, args...).CombinedOutput() // Pages also show failures.
		return string(out)
	})
}

// socketArgs returns the arguments with which trace reaches the daemons for a node. A lab has no kubelet for pods/exec.
func (w *world) socketArgs(node int) []string {
	return []string{"--node-socket", w.CNISocket(node), "--controller-socket", w.controllerSockets(0, node)}
}

// fromPolicyGuide returns the first code block of the guide that has a text.
func (w *world) fromPolicyGuide(text string) string {
	w.t.Helper()
	page := manual.ReadInDefault(w.t, "docs/guides/policies.md")
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	w.t.Fatalf("the guide has no block with %q", text)
	return ""
}
