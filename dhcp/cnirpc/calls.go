// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"bufio"
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/rpc"
	"strings"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/skel"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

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
