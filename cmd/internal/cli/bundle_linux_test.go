// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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

func TestBundleHasUncheckedAudit(t *testing.T) {
	const entry = `{"shop/lan": {"mac_address": "02:00:00:00:00:01", "ipam_mode": "dhcp", "audit_grant": {}, "audit_report": {"would_drop": ["foreign_address"],
		"findings": {"foreign_address": {"samples": [{"source": "192.0.2.20", "first": "2027-01-01T00:00:00Z"}]}}}}}`
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/namespaces/shop/pods", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"namespace": "shop", "name": "db", "annotations": {%q: %q}}}]}`, podnet.Annotation, entry)
	})
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	server := httptest.NewServer(mux)
	defer server.Close()
	archive, err := printed(t, func() error {
		return Run(t.Context(), Plugin, []string{"bundle", "-", "-n", "shop", "--kubeconfig", os.DevNull, "--server", server.URL})
	})
	if err != nil {
		t.Fatal(err)
	}
	unpacked, err := gzip.NewReader(strings.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	contents, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"/findings/audit.json", `"what": "192.0.2.20"`, "no node was asked"} {
		if !strings.Contains(string(contents), want) {
			t.Errorf("the archive lacks %s", want)
		}
	}
}
