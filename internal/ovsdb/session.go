// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovsdb keeps sessions with OVSDB servers. A session is one connection, with a copy of
// tables. It is never repaired: the first error ends it, and the next session starts without rows.
package ovsdb

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
)

const (
	probeInterval = 5 * time.Second
	minBackoff    = 100 * time.Millisecond
	maxBackoff    = 10 * time.Second
)

// Server says where a database is.
type Server struct {
	// Endpoint is "unix:/path", "tcp:host:port", "ssl:host:port", or a comma-separated list of
	// these, from which the leader of the cluster is used.
	Endpoint string
	TLS
	// Metrics is where the metrics of sessions are registered. It may be nil.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Config says which database to connect to, and what to monitor there.
type Config struct {
	Server
	Database *Database

	metrics *metrics // set by Checked
}

// Checked checks the endpoints and the TLS files, and returns cfg with its metrics registered.
func (cfg Config) Checked() (Config, error) {
	_, _, err := cfg.servers()
	if err == nil {
		cfg.metrics, err = newMetrics(cfg.Metrics, cfg.Database.name())
	}
	return cfg, err
}

// Reach returns nil if the server, or the leader of its cluster, answers now.
func (cfg Config) Reach(ctx context.Context) error {
	s, err := cfg.leader(ctx)
	if err == nil {
		s.close()
	}
	return err
}

// servers returns the endpoints, and the TLS configuration if one of them is ssl.
func (cfg Config) servers() ([]string, *tls.Config, error) {
	endpoints, err := ParseEndpoints(cfg.Endpoint)
	if err != nil || !slices.ContainsFunc(endpoints, isSSL) {
		return endpoints, nil, err
	}
	tlsConfig, err := cfg.TLS.config()
	return endpoints, tlsConfig, err
}

// Run connects to the server and calls serve with the session, again and again with back-off. It
// returns only when ctx ends, with ctx's error. The context that serve gets ends when the session
// is lost. serve returns when that context ends, or earlier with an error to get a new session.
func Run(ctx context.Context, cfg Config, serve func(ctx context.Context, s *Session) error) error {
	var wait time.Duration
	for {
		served, err := runOnce(ctx, cfg, serve)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		wait = backoff(wait, served)
		cfg.Log.Warn("OVSDB session ended; connecting again", "endpoint", cfg.Endpoint, "after", wait, "err", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
	}
}

// backoff returns how long to wait before the next session. last is the wait before the previous
// one, and served how long that was served: 0 if it did not come about.
func backoff(last, served time.Duration) time.Duration {
	if served > last {
		return minBackoff
	}
	return min(max(2*last, minBackoff), maxBackoff)
}

// runOnce dials once, and returns how long the session was served.
func runOnce(ctx context.Context, cfg Config, serve func(ctx context.Context, s *Session) error) (time.Duration, error) {
	s, err := dial(ctx, cfg)
	if err != nil {
		return 0, err
	}
	defer s.close()
	s.metrics = cfg.metrics
	defer cfg.metrics.begin()()
	began := time.Now()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.watch(ctx) })
	g.Go(func() error {
		return s.Await(ctx, func() (bool, error) { return false, s.leads(cfg.Database.name()) })
	})
	g.Go(func() error {
		if err := serve(ctx, s); err != nil {
			return err
		}
		return errors.New("session no longer served")
	})
	err = g.Wait()
	return time.Since(began), err
}

func dial(ctx context.Context, cfg Config) (*Session, error) {
	s, err := cfg.leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.monitor(ctx, cfg.Database); err != nil {
		s.close()
		return nil, fmt.Errorf("OVSDB server %s: %w", s.endpoint, err)
	}
	return s, nil
}

// watch returns when the connection is lost or the server no longer answers.
func (s *Session) watch(ctx context.Context) error {
	for {
		if err := s.probe(ctx, probeTimeout); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ended:
			return s.reason()
		case <-time.After(probeInterval):
		}
	}
}
