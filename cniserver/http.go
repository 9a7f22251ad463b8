// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// These constants limit the size and duration of requests.
const (
	maxRequest     = 4 << 20          // bytes of a request
	maxHeader      = 16 << 10         // bytes of its header
	receiveTimeout = 10 * time.Second // for a request to arrive
)

// httpServer returns the server for CNI calls and the requests of the trace command. Ending ctx cancels the calls.
// Captures end earlier, with running.
func (s *Server) httpServer(ctx, running context.Context) *http.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+tracesocket.Path, s.serveTrace)
	mux.Handle("POST "+tracesocket.CapturePath, tracesocket.CaptureHandler(running, s.hooks.Commands.Capture))
	mux.Handle(daemondump.Route, daemondump.Handler(s.hooks.Commands.Dump))
	mux.Handle("/", s)
	return &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: receiveTimeout,
		MaxHeaderBytes:    maxHeader,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       contextWithCallerConn,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
	}
}

// serveTrace answers a request of the trace command.
func (s *Server) serveTrace(w http.ResponseWriter, r *http.Request) {
	bug := s.attachments.Panics.Do("trace", "a question", func() { tracesocket.Handler(s.answer).ServeHTTP(w, r) })
	if bug != nil {
		http.Error(w, bug.Error(), http.StatusInternalServerError)
	}
}

func (s *Server) answer(ctx context.Context, q evidence.Question) evidence.Node {
	var answer evidence.Node
	if !q.OnlyDependencies {
		answer = s.hooks.Commands.Answer(ctx, q)
	}
	answer.Name = s.cfg.NodeName
	answer.DisabledObservers = s.disabled
	answer.Dependencies = s.dependenciesFor(q.Namespace, q.Pod)
	answer.Unchecked = s.dependencies.Unchecked()
	return answer
}

// listen creates the socket. It rejects a directory that others can write to, since they could replace the socket.
func (s *Server) listen() (net.Listener, error) {
	path := s.cfg.Socket
	info, err := os.Stat(filepath.Dir(path))
	if err == nil && info.Mode().Perm()&0o022 != 0 {
		return nil, fmt.Errorf("CNI socket directory %s: users other than root can write to it (mode %v)", filepath.Dir(path), info.Mode())
	}
	listener, err := unixsocket.ListenFor(path, s.log)
	if err != nil {
		return nil, fmt.Errorf("listen for CNI calls: %w", err)
	}
	if path == wire.SocketPath(wire.OVNKubernetes) || path == wire.SocketPath(plugintype.Beside) { // See wire.FindSocket.
		if err := os.WriteFile(path+plugintype.SocketMark, nil, 0o600); err != nil {
			s.log.Warn("can't mark the socket as ours, so NADs of the type ovn-dhcp may not work", "err", err)
		}
	}
	return callerListener{listener}, nil
}

// ServeHTTP answers one call.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a := &cniResponse{w: w, r: r}
	err := s.handleRequest(a)
	if err != nil && !a.begun {
		err = wire.WriteError(w, cnierr.Convert(err))
	}
	if err != nil {
		s.log.Warn("the answer to a CNI call did not reach the caller", "err", err)
	}
}

// handleRequest reads a CNI call from an HTTP request, runs it, and logs the outcome.
func (s *Server) handleRequest(to *cniResponse) error {
	if to.r.Method == http.MethodPost && to.r.URL.Path == "/metrics" {
		return to.writeResult(nil) // OVN-Kubernetes' shim reports here how long its calls took
	}
	if to.r.Method != http.MethodPost || to.r.URL.Path != "/" {
		// Remedy: Check that the CNI plugin and the node daemon are the same version.
		return cnierr.WithCode(types.ErrDecodingFailure, fmt.Errorf("%s %s is not a CNI call: want POST /", to.r.Method, to.r.URL.Path))
	}
	request, err := readRequest(to.w, to.r)
	if err != nil {
		// Remedy: Check that the CNI plugin and the node daemon are the same version.
		return cnierr.WithCode(types.ErrDecodingFailure, fmt.Errorf("read the CNI call: %w", err))
	}
	c, err := cnicall.Parse(request)
	if err != nil {
		return err
	}
	started := time.Now()
	ctx, notes := cnicall.WithNotes(to.r.Context())
	err = s.attachments.Panics.Try("call", c.Key(), func() error { return s.dispatchCall(ctx, c, to) })
	if panics.Is(err) {
		s.bugs.reportCall(c, err)
	}
	if c.Command == "ADD" {
		s.attachments.Contain("call", c.Key(), func() { s.hooks.Add.Ended(ctx, c, notes.Network, started, err) })
	}
	took := time.Since(started)
	s.metrics.observeCall(c.Command, took, err)
	cnicall.Log(s.log, "CNI call", c, notes, took, err)
	return err
}

// readRequest reads a whole call, which has to arrive within receiveTimeout.
// Only after that can the HTTP server notice that the caller hangs up.
func readRequest(w http.ResponseWriter, r *http.Request) (request wire.Request, err error) {
	control := http.NewResponseController(w)
	if err := control.SetReadDeadline(time.Now().Add(receiveTimeout)); err != nil {
		return request, err
	}
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		return request, err
	}
	if err := control.SetReadDeadline(time.Time{}); err != nil {
		return request, err
	}
	return request, json.Unmarshal(data, &request)
}

func (s *Server) dispatchCall(ctx context.Context, c cnicall.Call, to *cniResponse) error {
	if c.Command == "ADD" {
		return s.attacher.Add(ctx, c, to.deliverResult)
	}
	do := map[string]func(context.Context, cnicall.Call) error{"DEL": s.attacher.Del, "CHECK": s.attacher.Check, "GC": s.attacher.CollectGarbage, "STATUS": s.attacher.Status}[c.Command]
	if do == nil {
		// Remedy: Check the container runtime or Multus.
		return cnierr.WithCode(types.ErrInvalidEnvironmentVariables, fmt.Errorf("CNI_COMMAND %q is not supported", c.Command))
	}
	if err := do(ctx, c); err != nil {
		return err
	}
	return to.writeResult(nil)
}
