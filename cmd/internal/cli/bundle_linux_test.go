// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runBundle runs the command against a server that has nothing.
func runBundle(ctx context.Context, file string) error {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	return Run(ctx, Plugin, []string{"bundle", file, "--kubeconfig", os.DevNull, "--server", server.URL})
}

func TestInterruptedBundleFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := runBundle(ctx, filepath.Join(t.TempDir(), "report.tar.gz"))
	if err == nil || errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("got %v, want an error that gives the exit status 1", err)
	}
}

func TestBundleRefusesTerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	stdout := os.Stdout
	os.Stdout = terminal
	err = runBundle(t.Context(), "-")
	os.Stdout = stdout
	if err == nil || !strings.Contains(err.Error(), "is a terminal") {
		t.Errorf("got %v, want a refusal", err)
	}
}
