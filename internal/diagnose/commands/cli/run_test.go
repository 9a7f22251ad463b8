// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

// printed returns what a function prints on the standard output, and its error.
func printed(t *testing.T, run func() error) (string, error) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	stdout := os.Stdout
	os.Stdout = out
	err = run()
	os.Stdout = stdout
	text, readErr := os.ReadFile(out.Name())
	if readErr != nil {
		t.Fatal(readErr)
	}
	return string(text), err
}

func runStatus(ctx context.Context, args []string) error {
	return Run(ctx, Program, append([]string{"status"}, args...))
}

func runTrace(ctx context.Context, args []string) error {
	return Run(ctx, Program, append([]string{"trace"}, args...))
}

func runPreflight(ctx context.Context, args []string) error {
	return Run(ctx, Program, append([]string{"preflight"}, args...))
}
