// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

const (
	probeInterval = 5 * time.Second
	minBackoff    = 100 * time.Millisecond
	maxBackoff    = 10 * time.Second
)

// Server says where a database is.
type Server struct {
	// Endpoint is "unix:/path", "tcp:host:port", "ssl:host:port", or a comma-separated list of
	// these, from which a server that takes writes is used: of a cluster, the leader. With "cid:UUID"
	// in the list, only servers of that cluster count.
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
	// AllowReadOnly permits a read-only server while no other one takes writes.
	AllowReadOnly bool
	// OnState, if it is set, is called with nil when a session starts, and with the reason when one ends or can't start.
	OnState func(err error)
	// Dependency is the database's name in the list of dependencies.
	Dependency dependency.Name

	metrics *metrics        // set by Checked
	use     *dependency.Use // set by repeat
}

// Checked checks the endpoints and the TLS files, and returns cfg with its metrics registered.
func (cfg Config) Checked() (Config, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	_, _, err := cfg.servers()
	if err == nil {
		cfg.metrics, err = newMetrics(cfg.Metrics, cfg.Database.name())
	}
	return cfg, err
}

// Reach returns nil if a usable server answers now.
func (cfg Config) Reach(ctx context.Context) error {
	s, err := cfg.selectServer(ctx)
	if err == nil {
		s.close()
	}
	return err
}

// servers returns the endpoints, and the TLS configuration if one of them is ssl.
func (cfg Config) servers() (remotes, *tls.Config, error) {
	servers, err := parseRemotes(cfg.Endpoint)
	if err != nil || !slices.ContainsFunc(servers.endpoints, isSSL) {
		return servers, nil, err
	}
	tlsConfig, err := cfg.TLS.config()
	return servers, tlsConfig, err
}

// Run connects to the server and calls serve with the session, again and again with back-off. It
// returns only when ctx ends, with ctx's error. The context that serve gets ends when the session
// is lost. serve returns when that context ends, or earlier with an error to get a new session.
func Run(ctx context.Context, cfg Config, serve func(ctx context.Context, s *Session) error) error {
	return cfg.repeat(ctx, func(cfg Config) (time.Duration, error) { return runOnce(ctx, cfg, serve) })
}

// repeat runs one session after the other until ctx ends. session returns how long it was served.
func (cfg Config) repeat(ctx context.Context, session func(Config) (time.Duration, error)) error {
	cfg.use = dependency.From(ctx).Track(cfg.Dependency)
	defer cfg.use.Close()
	var wait time.Duration
	for {
		served, err := session(cfg)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		cfg.reportState(err)
		wait = reconnectDelay(wait, served)
		cfg.Log.Warn("OVSDB session ended; connecting again", "endpoint", cfg.Endpoint, "after", wait, "err", err)
		if err := backoff.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

func (cfg Config) reportState(err error) {
	cfg.use.Report(err)
	if cfg.OnState != nil {
		cfg.OnState(err)
	}
}

// reconnectDelay returns how long to wait before the next session. last is the wait before the previous
// one, and served how long that was served: 0 if it did not come about.
func reconnectDelay(last, served time.Duration) time.Duration {
	if served > last {
		return minBackoff
	}
	return max(backoff.Delay(last, maxBackoff, 1), minBackoff)
}

// runOnce dials once, and returns how long the session was served.
func runOnce(ctx context.Context, cfg Config, serve func(ctx context.Context, s *Session) error) (time.Duration, error) {
	s, err := dial(ctx, cfg)
	if err != nil {
		return 0, err
	}
	defer s.close()
	s.metrics = cfg.metrics
	served, err := cfg.supervise(ctx, s.endpoint,
		func(ctx context.Context) error { return serve(ctx, s) },
		func(ctx context.Context) error {
			return s.Await(ctx, func() (bool, error) { return false, s.checkStatus() })
		},
		cfg.every(probeInterval, func(ctx context.Context) error { return cfg.checkSession(ctx, s) }),
	)
	s.end(errors.New(err.Error())) // Waiting callers get the reason as text, since a timeout in it is not theirs.
	return served, fmt.Errorf("OVSDB server %s: %w", s.endpoint, err)
}

// task is a part of a session. It runs until ctx ends or the session is lost.
type task func(ctx context.Context) error

// supervise runs the tasks of a session until the first one returns. It returns how long that took, and why.
func (cfg Config) supervise(ctx context.Context, endpoint string, tasks ...task) (time.Duration, error) {
	defer cfg.metrics.begin()()
	cfg.Log.Info("OVSDB session started", "database", cfg.Database.name(), "endpoint", endpoint)
	cfg.reportState(nil)
	began := time.Now()
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range tasks {
		g.Go(func() error { return cmp.Or(run(ctx), errors.New("session no longer served")) })
	}
	err := g.Wait()
	return time.Since(began), err
}

func dial(ctx context.Context, cfg Config) (*Session, error) {
	s, err := cfg.selectServer(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.monitor(ctx, cfg.Database); err != nil {
		s.close()
		return nil, fmt.Errorf("OVSDB server %s: %w", s.endpoint, err)
	}
	return s, nil
}

// every returns a task that calls check at an interval, until that fails.
func (cfg Config) every(interval time.Duration, check func(ctx context.Context) error) task {
	return func(ctx context.Context) error {
		for {
			if err := backoff.Sleep(ctx, interval); err != nil {
				return err
			}
			if err := check(ctx); err != nil {
				return err
			}
			cfg.use.Report(nil)
		}
	}
}
