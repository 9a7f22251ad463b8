// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"os/exec"
	"strings"
	"testing"
)

// TestPluginIsPortable checks that the kubectl plugin imports nothing that macOS or Windows lacks.
// Compiling for them would take minutes.
func TestPluginIsPortable(t *testing.T) {
	linux := []string{"github.com/vishvananda/", "github.com/mdlayher/", "github.com/containernetworking/plugins/"}
	for system, missing := range map[string][]string{
		"darwin":  linux,
		"windows": append([]string{"golang.org/x/sys/unix", "github.com/google/renameio"}, linux...),
	} {
		cmd := exec.Command("go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, module+"cmd/kubectl-ovn_dhcp")
		cmd.Env = append(cmd.Environ(), "GOOS="+system, "GOARCH=amd64", "CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), module+"internal/diagnose/commands/cli ") {
			t.Fatalf("go list for %s: %v\n%s", system, err, out)
		}
		for line := range strings.Lines(string(out)) {
			name, _, _ := strings.Cut(line, " ")
			for _, prefix := range missing {
				if strings.HasPrefix(name, module) && strings.Contains(line, " "+prefix) {
					t.Errorf("%s imports %s, which doesn't work on %s", name, prefix, system)
				}
			}
		}
	}
}
