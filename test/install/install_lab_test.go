//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package install tests the manifests of deploy/ on a real Kubernetes API.
package install

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// tool runs a program of test/tools and returns its standard output.
func tool(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := toolCommand(t, name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return out
}

// toolCommand returns the command that runs a program of test/tools in the folder deploy.
func toolCommand(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	folders, err := kube.Tools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, folder := range filepath.SplitList(folders) {
		path := filepath.Join(folder, name)
		if _, err := exec.LookPath(path); err != nil {
			continue
		}
		cmd := exec.CommandContext(t.Context(), path, args...)
		cmd.Dir = "../../deploy"
		return cmd
	}
	t.Fatalf("there is no %s in %s", name, folders)
	return nil
}
