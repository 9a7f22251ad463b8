// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// DefaultSocket is where the plugin looks for the daemon.
const DefaultSocket = "/run/cni/dhcp.sock"

// Config configures a Server. StateDir, Timeout and Log are required.
type Config struct {
	// StateDir is the directory of the stored leases and routes. New creates it if necessary. Only the Server may use it.
	StateDir string
	// HostPrefix is the path at which this process finds the host's root directory,
	// where the paths of network namespaces start. It may change between starts.
	HostPrefix string
	// Timeout limits one Allocate.
	Timeout time.Duration
	// Probe makes the client ask by ARP whether an address is free before it uses it: see dhcp.Config.
	Probe bool
	// MaxFrameRate caps the frames a second that the server sends. It is
	// at least 5, or 0 to limit only retransmissions.
	MaxFrameRate int
	// Metrics is where the Keeper's metrics are registered; nil for nowhere.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Server answers the plugin's calls.
type Server struct {
	cfg    Config
	keeper *dhcp.Keeper
	frames *framebudget.Budget
	calls  keylock.Locks // by attachment
	// snapshots holds the routes to restore when an attachment gets its next lease.
	snapshots *store.Store[*ifconfig.Snapshot]
	// idle returns unused memory to the operating system when there has been no call for freeMemoryDelay. Pods come in
	// bursts. The Go runtime would keep what a burst has used, many times what the leases need, until the next burst.
	idle *time.Timer
	// closing counts the Links being closed, which may take longer than their calls.
	closing sync.WaitGroup
	panics  *panics.Catcher
}

const freeMemoryDelay = time.Second

// New reads the stored leases, and locks their directory until Run ends.
func New(cfg Config) (*Server, error) {
	if cfg.StateDir == "" || cfg.Log == nil || cfg.Timeout <= 0 {
		return nil, errors.New("server of the CNI dhcp plugin: StateDir, Log and a positive Timeout are required")
	}
	s := &Server{cfg: cfg, idle: time.AfterFunc(freeMemoryDelay, debug.FreeOSMemory), panics: panics.NewCatcher(cfg.Log)}
	err := s.panics.Register(cfg.Metrics)
	if err != nil {
		return nil, err
	}
	s.frames, err = framebudget.New(cfg.MaxFrameRate, cfg.Metrics)
	if err != nil {
		return nil, err
	}
	s.keeper, err = dhcp.NewKeeper(dhcp.KeeperConfig{
		Dir:         filepath.Join(cfg.StateDir, "leases"),
		Root:        cfg.HostPrefix,
		OnChange:    s.applyLease,
		OnLost:      s.removeLease,
		OnGone:      s.releaseLeaseOfGoneInterface,
		SendRelease: s.releaseViaUplink,
		Metrics:     cfg.Metrics,
		Log:         cfg.Log,
		KeyContext: func(ctx context.Context, key string) context.Context {
			return withNamespaceFrameBudget(ctx, s.keeper.Data(key))
		},
	})
	if err != nil {
		return nil, err
	}
	s.snapshots, err = store.Open[*ifconfig.Snapshot](filepath.Join(cfg.StateDir, "routes"), cfg.Log)
	if err != nil {
		return nil, err
	}
	s.pruneRouteSnapshots()
	return s, nil
}

// Run keeps the leases and answers calls until ctx ends. Then it closes the
// listener and ends the calls that are under way. It returns ctx's error when
// everything that it started has ended. It must be called only once.
func (s *Server) Run(ctx context.Context, listener *net.UnixListener) error {
	defer s.closing.Wait()
	defer s.idle.Stop()
	ctx = framebudget.NewContext(ctx, s.frames)
	ctx = panics.NewContext(ctx, s.panics)
	// A canceled call releases its lease, so the Keeper has to outlive the calls.
	keeping, endKeeping := context.WithCancel(context.WithoutCancel(ctx))
	defer endKeeping()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := s.keeper.Run(keeping); keeping.Err() == nil {
			return err
		}
		return nil
	})
	g.Go(func() error {
		defer endKeeping()
		return s.serve(ctx, listener)
	})
	g.Go(func() error {
		_ = s.snapshots.SyncLater(keeping) // it ends only with its context
		return nil
	})
	kept, pending := s.keeper.Keys()
	s.cfg.Log.Info("serving the CNI dhcp plugin", "socket", listener.Addr(), "leases", len(kept), "pending", len(pending))
	return g.Wait()
}

// acceptRetryDelay is how long to wait after there was no file descriptor for a connection.
const acceptRetryDelay = 100 * time.Millisecond

// serve accepts connections until ctx ends, and returns when all of them have ended.
func (s *Server) serve(ctx context.Context, listener *net.UnixListener) error {
	var connections sync.WaitGroup
	defer connections.Wait()
	defer listener.Close()
	stop := context.AfterFunc(ctx, func() { listener.Close() })
	defer stop()
	for {
		conn, err := listener.AcceptUnix()
		switch {
		case err == nil:
			connections.Go(func() { s.serveConn(ctx, conn) })
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE):
			s.cfg.Log.Warn("too many open files; new connections have to wait", "err", err)
			_ = backoff.Sleep(ctx, acceptRetryDelay)
		default:
			return fmt.Errorf("accept a connection: %w", err)
		}
	}
}
