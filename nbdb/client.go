// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// Config says where the northbound database is, and who writes to it.
type Config struct {
	Server
	// Fence keeps other processes from writing. It is nil if there are none.
	Fence *Fence
	// Host takes the place of Endpoint and of the connection to it. It may be nil.
	Host HostClient
	// Southbound is set if the caller watches there for ports that miss broadcasts, and calls Session.Recompute.
	// While it is nil or not connected, each change of ACLs causes a recompute.
	Southbound Southbound
	// Topology, if it is set, is the value of k8s.ovn.org/topology in the external_ids of all wanted ports, but for those
	// of the types localnet and router and those with OwnTopologyKey. Other ports then take no memory. If one of them turns
	// out to matter, the session ends, and later ones have all ports. With a Host it has no effect.
	Topology string
}

// Southbound is a view of the southbound database, such as an sbdb.View.
type Southbound interface {
	Connected() bool
}

// Server says where a database is.
type Server = ovsdb.Server

// Client opens sessions with the northbound database.
type Client struct {
	cfg   ovsdb.Config
	host  *ovsdb.Host // nil unless it takes the place of cfg
	fence *Fence
	lost  atomic.Pointer[error] // for Err

	southbound Southbound

	topology string
}

// New checks cfg, including its files. It doesn't connect before Run.
func New(cfg Config) (*Client, error) {
	if f := cfg.Fence; f != nil && (f.Leader == "" || f.Elected == nil) {
		return nil, errors.New("northbound database: a fence needs Leader and Elected")
	}
	c := &Client{cfg: ovsdb.Config{Server: cfg.Server, Database: northbound(), Dependency: dependency.Northbound}, fence: cfg.Fence, southbound: cfg.Southbound, topology: cfg.Topology}
	c.cfg.OnState = func(err error) { c.lost.Store(&err) }
	var err error
	switch {
	case cfg.Host == nil:
		c.cfg, err = c.cfg.Checked()
	case cfg.Endpoint == "":
		c.host, err = ovsdb.NewHost(c.cfg, cfg.Host)
	default:
		err = fmt.Errorf("endpoint %q must be empty, since the host's client is used", cfg.Endpoint)
	}
	if err != nil {
		return nil, fmt.Errorf("northbound database: %w", err)
	}
	return c, nil
}

// Run connects to the database and calls serve with the session. If the session is lost, it does
// the same with a new one. It returns when ctx ends, or with ErrSuperseded when somebody else
// leads. The context that serve gets ends with its session. serve returns when that context ends,
// or earlier with an error to get a new session.
func (c *Client) Run(ctx context.Context, serve func(ctx context.Context, s *Session) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// The fence is taken once, and kept across sessions. So a leader that has lost it doesn't take it back.
	var held []operation
	c.runSessions(ctx, func(ctx context.Context, s connection, scope *scope) (err error) {
		defer func() {
			if errors.Is(err, ErrSuperseded) {
				stop(err)
			}
		}()
		if c.fence != nil && held == nil {
			if held, err = (&Session{session: s}).take(ctx, *c.fence); err != nil {
				return err
			}
		}
		session := &Session{session: s, held: held, southbound: c.southbound, scope: scope}
		var sweeper sync.WaitGroup
		defer sweeper.Wait()
		sweepCtx, stopSweeper := context.WithCancel(ctx)
		defer stopSweeper()
		sweeper.Go(func() { session.keepSweeping(sweepCtx, cmp.Or(c.cfg.Log, slog.Default())) })
		sweeper.Go(func() { session.followNorthd(sweepCtx) })
		sweeper.Go(func() { session.checkNorthdOnRequest(sweepCtx) })
		return serve(ctx, session)
	})
	return context.Cause(ctx)
}

type serveFunc func(context.Context, connection, *scope) error

func (c *Client) runSessions(ctx context.Context, serve serveFunc) {
	if c.host != nil {
		c.host.Run(ctx, func(ctx context.Context, s *ovsdb.HostSession) error { return serve(ctx, s, nil) })
		return
	}
	if c.topology != "" {
		c.runInScope(ctx, serve)
	}
	ovsdb.Run(ctx, c.cfg, func(ctx context.Context, s *ovsdb.Session) error { return serve(ctx, s, nil) })
}

// Err returns why Run has no session. It is nil during a session, and until the first attempt has failed.
func (c *Client) Err() error { return valueOf(c.lost.Load()) }

// Reach returns nil if the database answers now, whatever state the sessions of Run are in.
func (c *Client) Reach(ctx context.Context) error {
	if c.host != nil {
		return c.host.Reach(ctx)
	}
	return c.cfg.Reach(ctx)
}
