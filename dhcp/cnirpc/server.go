// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"bufio"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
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
	// Broadcast asks servers to broadcast their answers to a first transmission too, and not only to retransmissions.
	Broadcast bool
	// Retransmission changes how the client repeats its messages. Optional.
	Retransmission dhcp.Retransmission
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
	// interfaces has a lock for each attachment, for changing its interface or saving its routes.
	interfaces keylock.Locks
	checks     lifetimeChecks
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
	s.checks.due, s.checks.wake = map[string]time.Time{}, make(chan struct{}, 1)
	err := s.panics.Register(cfg.Metrics)
	if err != nil {
		return nil, err
	}
	s.frames, err = framebudget.New(cfg.MaxFrameRate, cfg.Metrics)
	if err != nil {
		return nil, err
	}
	s.keeper, err = dhcp.NewKeeper(dhcp.KeeperConfig{
		Dir:            filepath.Join(cfg.StateDir, "leases"),
		Root:           cfg.HostPrefix,
		OnChange:       s.applyLease,
		OnLost:         s.removeLease,
		SetLifetime:    s.setLifetime,
		OnGone:         s.releaseLeaseOfGoneInterface,
		SendRelease:    s.releaseViaUplink,
		Metrics:        cfg.Metrics,
		Retransmission: cfg.Retransmission,
		Log:            cfg.Log,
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
		checking, endChecking := context.WithCancel(ctx)
		var checker sync.WaitGroup
		defer checker.Wait()
		defer endChecking()
		checker.Go(func() { s.checkLifetimes(checking) })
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

// Live returns an error if the server's renewals are stuck until ctx ends, so that only a restart helps.
func (s *Server) Live(ctx context.Context) error { return s.keeper.Ping(ctx) }

// CheckMounts returns an error if the server has leases, but can't see the network namespace of any of them.
func (s *Server) CheckMounts() error {
	dir := s.keeper.HiddenNetnsDir()
	if dir == "" {
		return nil
	}
	return fmt.Errorf("can't see the network namespaces of the running pods, and so can't renew their leases: "+
		"set the chart value paths.netns=%s, or mount that directory with mountPropagation HostToContainer", dir)
}

// firstSystemdFD is the number of the first file descriptor that systemd passes.
const firstSystemdFD = 3

// Listen returns the listener that systemd has passed to this process (sd_listen_fds(3)). Without one it creates the
// socket, and its directory if necessary. It replaces a stale socket on which no process listens.
func Listen(socket string) (*net.UnixListener, error) {
	if os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) {
		return systemdListener(os.Getenv("LISTEN_FDS"))
	}
	return unixsocket.Listen(socket)
}

// systemdListener returns the one listener that systemd has passed. The socket belongs to systemd, and stays when the
// listener is closed.
func systemdListener(count string) (*net.UnixListener, error) {
	if count != "1" {
		return nil, fmt.Errorf("socket activation: %q sockets were passed, want one", count)
	}
	f := os.NewFile(firstSystemdFD, "socket from systemd")
	listener, err := net.FileListener(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("socket activation: %w", err)
	}
	unixListener, ok := listener.(*net.UnixListener)
	if !ok {
		return nil, errors.Join(fmt.Errorf("socket activation: %s is not a unix socket", listener.Addr()), listener.Close())
	}
	return unixListener, nil
}

// handshakeTimeout limits the wait for the HTTP request that comes before the calls.
const handshakeTimeout = 10 * time.Second

// The server's answers to rpc.DialHTTP.
const (
	connected = "HTTP/1.0 200 Connected to Go RPC\n\n"
	notFound  = "HTTP/1.0 404 Not Found\n\n"
)

// serveConn answers the calls of one connection. They end when the caller hangs up or ctx ends.
func (s *Server) serveConn(ctx context.Context, conn *net.UnixConn) {
	defer conn.Close()
	// If the deadline can't be set, the connection is broken, and the read fails.
	_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
	in := bufio.NewReader(conn)
	stop := context.AfterFunc(ctx, func() { conn.CloseRead() }) // no more calls arrive, but those under way can still be answered
	defer stop()
	request, err := http.ReadRequest(in)
	if err != nil {
		if err != io.EOF { // EOF means that a client has only checked whether the daemon is listening
			s.cfg.Log.Warn("can't read the request of a connection", "err", err)
		}
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	answer := connected
	if request.Method != http.MethodConnect || request.URL.Path != rpc.DefaultRPCPath {
		answer = notFound
	}
	if _, err := io.WriteString(conn, answer); err != nil || answer != connected {
		return
	}
	s.serveCalls(ctx, in, conn)
}

// serveCalls serves a connection as a net/rpc Server would. That Server finds its methods by reflection, so the linker
// would keep all exported methods of all types, which would be a third of the program.
func (s *Server) serveCalls(ctx context.Context, in io.Reader, conn *net.UnixConn) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	to := responseWriter{conn: conn, encoder: gob.NewEncoder(conn)}
	for from := gob.NewDecoder(in); ; {
		var request rpc.Request
		if from.Decode(&request) != nil {
			return
		}
		var args skel.CmdArgs
		if err := from.Decode(&args); err != nil {
			to.send(request, nil, err)
			continue
		}
		calls.Go(func() {
			var result any
			err := s.panics.Try("call", args.ContainerID, func() (err error) {
				result, err = s.handleCall(ctx, request.ServiceMethod, &args)
				return err
			})
			to.send(request, result, err)
		})
	}
}

// responseWriter writes the responses to the calls of one connection.
type responseWriter struct {
	conn    *net.UnixConn
	mu      sync.Mutex
	encoder *gob.Encoder
}

// send answers a call with a result or an error. If that fails, it closes the connection, so that the plugin doesn't
// wait forever.
func (a *responseWriter) send(to rpc.Request, result any, err error) {
	answer := rpc.Response{ServiceMethod: to.ServiceMethod, Seq: to.Seq}
	if err != nil {
		answer.Error, result = plaintext.Line(err.Error()), struct{}{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.encoder.Encode(answer) != nil || a.encoder.Encode(result) != nil {
		a.conn.Close()
	}
}

// handleCall carries out one RPC of the plugin.
func (s *Server) handleCall(ctx context.Context, method string, args *skel.CmdArgs) (result any, err error) {
	began := time.Now()
	switch method {
	case "DHCP.Allocate": // for ADD and CHECK: get a lease, or return the one that the attachment has
		ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
		defer cancel()
		result, err = s.allocate(ctx, args)
	case "DHCP.Release": // for DEL: release the attachment's lease, if it has one, even if the caller hangs up
		result, err = struct{}{}, s.release(context.WithoutCancel(ctx), args)
	default:
		err = fmt.Errorf("there is no method %q", method)
	}
	s.idle.Reset(freeMemoryDelay)
	level := slog.LevelInfo
	if err != nil {
		level = slog.LevelWarn
	}
	s.cfg.Log.Log(ctx, level, "call of the CNI dhcp plugin", "method", strings.TrimPrefix(method, "DHCP."), "container", args.ContainerID, "ifname", args.IfName,
		"took", time.Since(began).Round(time.Millisecond), "err", err)
	return result, err
}
