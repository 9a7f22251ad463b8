// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// idleSource has no objects, and never syncs.
type idleSource struct{ Source }

func (idleSource) Run(ctx context.Context, _ func(kind, namespace, name string), _ func()) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestReadyNamesTheServerThatFails(t *testing.T) {
	endpoint := "unix:" + filepath.Join(t.TempDir(), "nb.sock")
	c, err := New(Config{Source: idleSource{}, NB: endpoint, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- c.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	poll.Eventually(t, func() error {
		err := c.Ready()
		if err == nil || !strings.Contains(err.Error(), endpoint) {
			return fmt.Errorf("got %v from Ready, want an error with %s", err, endpoint)
		}
		return nil
	})
}

func TestStuckLoopIsNotInStep(t *testing.T) {
	for name, isTaken := range map[string]bool{"before a round": false, "in a round": true} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Config{Source: idleSource{}, Database: &nbdb.Fake{}, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			registry := prometheus.NewRegistry()
			registry.MustRegister(c.loop.zoneMetric())
			c.running.Store(true)
			c.loop.inStep.Store(true)
			want := func(isBehind, isReady bool) {
				t.Helper()
				behind := c.answer(t.Context(), evidence.DependenciesQuestion()).Behind
				families, err := registry.Gather()
				if err != nil {
					t.Fatal(err)
				}
				synced := families[0].Metric[0].GetGauge().GetValue()
				if err := c.Ready(); (behind != "") != isBehind || (err == nil) != isReady || (synced == 1) != isReady {
					t.Errorf("%s: the answer has %q, Ready %v, and the metric %v", name, behind, err, synced)
				}
			}
			time.Sleep(time.Hour)
			want(false, true)
			c.pending.addAll()
			if isTaken {
				c.pending.take()
			}
			time.Sleep(reportedLag + time.Second)
			want(true, true)
			time.Sleep(stuckLag)
			want(true, false)
			c.pending.take()
			c.pending.finish()
			want(false, true)
		})
	}
}
