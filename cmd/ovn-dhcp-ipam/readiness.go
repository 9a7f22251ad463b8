// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// serveReadiness says why the process is not ready. With the parameter verbose it lists the dependencies first, as
// kube-apiserver does.
func (m *metricsServer) serveReadiness(w http.ResponseWriter, r *http.Request) {
	all := m.dependencies.Readiness()
	err := cmp.Or(m.ready(r.Context()), all.Err())
	var list strings.Builder
	for _, s := range all {
		fmt.Fprintln(&list, readinessLine(s))
	}
	isVerbose := r.URL.Query().Has("verbose")
	switch {
	case err != nil && isVerbose:
		http.Error(w, fmt.Sprintf("%sreadyz check failed: %v", &list, err), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case isVerbose:
		fmt.Fprintf(w, "%sreadyz check passed\n", &list)
	}
}

func readinessLine(s dependency.State) string {
	switch {
	case s.Failing:
		return fmt.Sprintf("[-]%s failed: %s (began %s; last success %s)", s.Name, s.LastError, ago(s.Since), ago(s.LastSuccess))
	case !s.Since.IsZero():
		return fmt.Sprintf("[+]%s retrying: %s (began %s; last success %s)", s.Name, s.LastError, ago(s.Since), ago(s.LastSuccess))
	case s.LastError != "":
		return fmt.Sprintf("[+]%s ok (last success %s; last error %s: %s)", s.Name, ago(s.LastSuccess), ago(s.LastErrorTime), s.LastError)
	}
	return fmt.Sprintf("[+]%s ok (last success %s)", s.Name, ago(s.LastSuccess))
}

func ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return time.Since(t).Round(time.Second).String() + " ago"
}

// reachDatabases reports to the list until each of a controller's databases has answered once. A standby has no sessions, so
// a rollout could otherwise replace the leader with a version that can't reach them.
func reachDatabases(ctx context.Context, cfg *controller.Config, list *dependency.List) error {
	server := nbdb.Server{Endpoint: cfg.NB, Log: cfg.Log}
	server.PrivateKey, server.Certificate, server.CACert = cfg.PrivateKey, cfg.Certificate, cfg.CACert
	northbound, err := nbdb.New(nbdb.Config{Server: server})
	if err != nil {
		return err
	}
	go reachOnce(ctx, list.Track(dependency.Northbound), northbound.Reach)
	if cfg.SB == "" {
		return nil
	}
	server.Endpoint = cfg.SB
	southbound, err := sbdb.New(sbdb.Config{Server: server, PortKey: "unused", PortValue: "unused"})
	if err != nil {
		return err
	}
	go reachOnce(ctx, list.Track(dependency.Southbound), southbound.Reach)
	return nil
}

func reachOnce(ctx context.Context, use *dependency.Use, reach func(context.Context) error) {
	defer use.Close()
	for {
		err := reach(ctx)
		use.Report(err)
		if err == nil || backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// answerAsStandby lets "health" ask a controller why it can't be elected. The controller's own socket is for the leader,
// since several processes may share a machine.
func answerAsStandby(socket string, list *dependency.List, log *slog.Logger) (stop func()) {
	listener, err := unixsocket.ListenFor(socket+tracesocket.StandbySuffix, log)
	if err != nil {
		log.Debug("can't listen on the standby's socket", "err", err)
		return func() {}
	}
	answer := func(context.Context, evidence.Question) evidence.Controller {
		return evidence.Controller{Dependencies: list.States()}
	}
	go serve(context.Background(), listener, tracesocket.Handler(answer)) // It ends with the listener.
	return func() { _ = listener.Close() }
}
