// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestMetricsCertificate connects as a monitor does, while the user's certificate is missing, issued and renewed.
func TestMetricsCertificate(t *testing.T) {
	const name = "ovn-dhcp-ipam-node.ovn-dhcp-ipam.svc"
	dir := t.TempDir()
	issue := func() *x509.CertPool {
		certificate, key, err := cert.GenerateSelfSignedCertKey(name, nil, nil)
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, "tls.crt"), certificate, 0o600), os.WriteFile(filepath.Join(dir, "tls.key"), key, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		authority := x509.NewCertPool()
		authority.AppendCertsFromPEM(certificate)
		return authority
	}
	supplied := serveMetricsTLS(t, dir)
	connect := func(address string, config *tls.Config) error {
		conn, err := tls.Dial("tcp", address, config)
		if err != nil {
			return err
		}
		_ = conn.Close()
		return nil
	}
	if connect(supplied, &tls.Config{InsecureSkipVerify: true}) == nil {
		t.Error("the daemon serves another certificate while the user's is missing")
	}
	first := &tls.Config{RootCAs: issue(), ServerName: name}
	if err := connect(supplied, first); err != nil {
		t.Errorf("with the first certificate: %v", err)
	}
	if connect(serveMetricsTLS(t, ""), first) == nil {
		t.Error("the monitor accepts a self-signed certificate")
	}
	if err := connect(supplied, &tls.Config{RootCAs: issue(), ServerName: name}); err != nil {
		t.Errorf("with the renewed certificate: %v", err)
	}
}

func serveMetricsTLS(t *testing.T, dir string) (address string) {
	t.Helper()
	config, err := metricsTLS(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = serve(t.Context(), tls.NewListener(listener, config), nil) }()
	return listener.Addr().String()
}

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

func TestLivenessFailsForStuckDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFlags("node", "").addMetrics()
		m.log = slog.New(slog.DiscardHandler)
		m.live.Store(new(func(ctx context.Context) error {
			<-ctx.Done()
			return errors.New("stuck")
		}))
		w := httptest.NewRecorder()
		m.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/livez", nil))
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "stuck") {
			t.Errorf("got %d %q", w.Code, w.Body)
		}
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
