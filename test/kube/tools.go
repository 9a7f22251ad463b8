// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// ToolsEnv is the environment variable with folders, in the form of PATH, that stand in for those of test/tools/build.sh.
// It is for tests that run where that script can't.
const ToolsEnv = "TEST_TOOLS"

// Tools returns the folders in which test/tools/build.sh has put the named programs or modules, in the form of PATH.
// No name means all of them. It builds nothing, since a lab has no network. If programs are missing, it returns an
// error of one line.
func Tools(ctx context.Context, names ...string) (string, error) {
	if folders := os.Getenv(ToolsEnv); folders != "" {
		return folders, nil
	}
	root, err := moduleDir(ctx)
	if err != nil {
		return "", err
	}
	args := append([]string{"--print-path"}, names...)
	out, err := exec.CommandContext(ctx, filepath.Join(root, "test/tools/build.sh"), args...).Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return "", fmt.Errorf("programs are missing, run test/tools/build.sh %s: %w", strings.Join(names, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// FindTool returns the path of one of the programs of Tools.
func FindTool(ctx context.Context, program string) (string, error) {
	folders, err := Tools(ctx, program)
	if err != nil {
		return "", err
	}
	return find(folders, program)
}

// ToolPath is Tools for a test, which fails at once if programs are missing.
func ToolPath(t testing.TB, names ...string) string {
	t.Helper()
	testenv.NeedsTools(t)
	folders, err := Tools(t.Context(), names...)
	if err != nil {
		t.Fatal(err)
	}
	return folders
}

// Tool returns the path of one program of test/tools. The test fails at once if it is missing.
func Tool(t testing.TB, program string) string {
	t.Helper()
	path, err := find(ToolPath(t, program), program)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// moduleDir returns the root of this module, even if the tests are those of another one.
func moduleDir(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// find returns the path of a program in folders, which have the form of PATH.
func find(folders, program string) (string, error) {
	for _, dir := range filepath.SplitList(folders) {
		path := filepath.Join(dir, program)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("there is no %s in %s", program, folders)
}
