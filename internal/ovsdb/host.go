// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// HostClient is the libovsdb client of a host program. nbdb.HostClient has its contract.
type HostClient interface {
	Transact(ctx context.Context, operations json.RawMessage) (json.RawMessage, error)
	Echo(ctx context.Context) error
	Generation() any
	Row(table, uuid string) any
	Rows(table string) map[string]any
	Watch(changed func(table string, row any)) (stop func())
}

// Host opens sessions on a HostClient.
type Host struct {
	cfg    Config
	client HostClient
	busy   chan struct{} // full during a call to the server
}

// NewHost registers the metrics of cfg. It ignores the endpoint and the TLS files.
func NewHost(cfg Config, client HostClient) (*Host, error) {
	var err error
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	cfg.Endpoint = "the host's client"
	cfg.metrics, err = newMetrics(cfg.Metrics, cfg.Database.name())
	return &Host{cfg: cfg, client: client, busy: make(chan struct{}, 1)}, err
}

// Run is like the function Run. The client reconnects by itself. A session ends when the client
// has no connection, or has emptied its cache.
func (h *Host) Run(ctx context.Context, serve func(ctx context.Context, s *HostSession) error) error {
	return h.cfg.repeat(ctx, func(cfg Config) (time.Duration, error) {
		if err := h.Reach(ctx); err != nil {
			return 0, err
		}
		s := newHostSession(h)
		defer h.client.Watch(s.enqueue)()
		if err := s.load(ctx); err != nil {
			return 0, err
		}
		return cfg.supervise(ctx, cfg.Endpoint,
			func(ctx context.Context) error { return serve(ctx, s) },
			s.followEvents,
			cfg.every(probeInterval, s.probe),
			cfg.every(resyncInterval, h.Reach),
			cfg.every(resyncInterval, s.Resync),
		)
	})
}

// Reach returns nil if the client's server takes writes now.
func (h *Host) Reach(ctx context.Context) error {
	err := h.echo(ctx)
	if err == nil {
		err = checkWritable(ctx, h.transact)
	}
	if err != nil {
		return fmt.Errorf("OVSDB server of the host's client: %w", err)
	}
	return nil
}

func (h *Host) echo(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return h.call(ctx, func() error {
		// The host can't reconnect during a call, so Echo needs a deadline. It isn't cancelled before
		// that, since libovsdb 0.7 then has a data race with the answer.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
		defer cancel()
		return h.client.Echo(ctx)
	})
}

func (h *Host) transact(ctx context.Context, ops []libovsdb.Operation) error {
	_, err := h.results(ctx, ops)
	return err
}

// results makes a transaction, and returns its results.
func (h *Host) results(ctx context.Context, ops []libovsdb.Operation) (json.RawMessage, error) {
	request, err := json.Marshal(ops)
	if err != nil {
		return nil, err
	}
	if hasNull(request) { // the server would close the host's connection
		return nil, errNullByte
	}
	var results json.RawMessage
	err = h.call(ctx, func() (err error) {
		results, err = h.client.Transact(ctx, request)
		return err
	})
	if err != nil {
		return nil, err
	}
	return results, checkResults(results)
}

// call returns when f does or ctx ends, which the client doesn't always heed. It first waits for an
// abandoned call, so at most one is left behind.
func (h *Host) call(ctx context.Context, f func() error) error {
	select {
	case h.busy <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan error, 1)
	go func() {
		done <- f()
		<-h.busy
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkMonitored returns an error if the server has rows in a table of which the client has none.
// libovsdb doesn't tell what a client monitors.
func (h *Host) checkMonitored(ctx context.Context, table string) error {
	if len(h.client.Rows(table)) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	text, err := h.results(ctx, []libovsdb.Operation{{Op: libovsdb.OperationSelect, Table: table, Columns: []string{"_uuid"}}})
	if err != nil {
		return fmt.Errorf("list table %s: %v", table, err) // not a Refusal of the caller's transaction
	}
	var results [1]struct{ Rows []struct{} }
	if err := json.Unmarshal(text, &results); err != nil {
		return fmt.Errorf("list table %s: %w", table, err)
	}
	if len(results[0].Rows) > 0 && len(h.client.Rows(table)) == 0 {
		return fmt.Errorf("the host's client does not monitor table %s", table)
	}
	return nil
}
