// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestDependencyFailsReadinessButNotLiveness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFlags("node", "").addMetrics()
		want := func(path string, code int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			m.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if w.Code != code || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s: got %d %q, want %d %q", path, w.Code, w.Body, code, text)
			}
		}
		list, err := metrics.Dependencies(m.registry) // as a daemon does
		if err != nil {
			t.Fatal(err)
		}
		watch := list.Track(dependency.APIRead)
		want("/readyz?verbose", http.StatusServiceUnavailable, "[-]api-read failed: no answer yet (began 0s ago; last success never)")
		watch.Report(errors.New("refused"))
		want("/readyz", http.StatusServiceUnavailable, "refused")
		watch.Report(nil)
		watch.Report(errors.New("no\ntoken"))
		want("/readyz?verbose", http.StatusOK, "[+]api-read retrying: no token")
		time.Sleep(time.Minute)
		list.Track(dependency.APIRead).Report(nil)
		want("/readyz", http.StatusServiceUnavailable, "no token")
		want("/readyz?verbose", http.StatusServiceUnavailable, "[-]api-read failed: no token (began 1m0s ago")
		want("/metrics", http.StatusOK, `dependency_up{dependency="api-read"} 0`)
		want("/livez", http.StatusOK, "")
		watch.Report(nil)
		want("/readyz?verbose", http.StatusOK, "[+]api-read ok (last success 0s ago; last error 1m0s ago: no token)\nreadyz check passed")
		want("/metrics", http.StatusOK, `dependency_up{dependency="api-read"} 1`)
	})
}

func TestStandbyIsNotReadyWithoutItsDatabases(t *testing.T) {
	var list dependency.List
	cfg := &controller.Config{NB: "unix:" + t.TempDir() + "/nb.sock", SB: "unix:" + t.TempDir() + "/sb.sock", Log: slog.New(slog.DiscardHandler)}
	if err := reachDatabases(t.Context(), cfg, &list); err != nil || list.Readiness().Err() == nil {
		t.Fatalf("got %v, and the readiness %v", err, list.Readiness())
	}
	poll.Eventually(t, poll.True("both databases to fail", func() bool {
		text := fmt.Sprint(list.States().Err())
		return strings.Contains(text, "nb.sock") && strings.Contains(text, "sb.sock")
	}))
}

func TestStandbyAnswers(t *testing.T) {
	var list dependency.List
	list.Track(dependency.APIRead).Report(errors.New("no token"))
	socket := filepath.Join(t.TempDir(), "s")
	defer answerAsStandby(socket, &list, slog.New(slog.DiscardHandler))()
	q := evidence.DependenciesQuestion()
	if answer, err := tracesocket.Ask(t.Context(), socket, q); !strings.Contains(string(answer), "no token") {
		t.Errorf("got %s, %v", answer, err)
	}
	q.OnlyDependencies = false
	if _, err := tracesocket.Ask(t.Context(), socket, q); err == nil {
		t.Error("a standby has answered a question for the leader")
	}
}
