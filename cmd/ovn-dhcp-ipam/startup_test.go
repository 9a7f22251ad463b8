// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/cli"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestOptionalDaemonsSayWhatTheyWaitFor(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	err := os.WriteFile(kubeconfig, fmt.Appendf(nil, `{current-context: c, contexts: [{name: c, context: {cluster: c}}],
  clusters: [{name: c, cluster: {server: "https://api.invalid", proxy-url: %q}}]}`, proxy.URL), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for command, run := range map[string]func(context.Context, []string) error{"services": runServices, "crd": runCRD} {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- run(ctx, []string{"--kubeconfig", kubeconfig, "--log-level=error"}) }()
		poll.Eventually(t, func() error {
			answer, err := tracesocket.Ask(ctx, cli.OptionalDaemonSocket(command), evidence.DependenciesQuestion())
			if !strings.Contains(string(answer), "through the proxy") {
				return fmt.Errorf("%s answers %s, %v", command, answer, err)
			}
			return nil
		})
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("%s has ended with %v", command, err)
		}
	}
}
