// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
)

const (
	// appctlTimeout is longer than the node daemon waits for ovn-controller.
	appctlTimeout    = 30 * time.Second
	maxAppctlRequest = 1024
	// silentSocketPatience is how long the proxy waits at its start for an ovn-controller whose socket doesn't answer.
	silentSocketPatience = 45 * time.Second
)

// proxiedCommands are the commands of ovn-appctl that the node daemon sends. None of them changes anything.
var proxiedCommands = []string{"version", "connection-status", "debug/status"}

var errNoControlSocket = errors.New("there is no control socket")

// An appctlMessage is a request or a reply on a control socket, in JSON-RPC 1.0.
type appctlMessage struct {
	ID     any    `json:"id"`
	Method string `json:"method,omitempty"`
	Result string `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
}

// runAppctlProxy lets the node daemon reach ovn-controller without mounting its directory, which can have the sockets of OVN's
// databases. The control socket can't be mounted alone, because ovn-controller creates a new one at each start.
func runAppctlProxy(ctx context.Context, args []string) error {
	flags := newFlags("appctl-proxy", "Run a proxy for ovn-controller's control socket, through which the node daemon can read only ovn-controller's version and status.")
	dir := flags.set.String("ovn-run-dir", "/host/ovn", "`directory` of ovn-controller's control socket")
	socket := flags.set.String("socket", "/var/run/ovn/ovn-controller.proxy.ctl", "Unix `socket` to listen on")
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	proxy := appctlProxy{dir: *dir, socket: *socket, log: log}
	return whileMounted([]string{*dir}, proxy.run)(ctx)
}

type appctlProxy struct {
	dir, socket string
	log         *slog.Logger
}

// run listens only after ovn-controller has answered, or has left a socket that stays silent. Until then the node daemon finds no
// socket, and so it can tell an ovn-controller with another directory from one that has failed.
func (p appctlProxy) run(ctx context.Context) error {
	answers, err := p.awaitOVNController(ctx)
	if err != nil {
		return err
	}
	listener, err := unixsocket.Listen(p.socket)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	if answers {
		p.log.Info("ovn-controller answers", "dir", p.dir)
	} else {
		p.log.Warn("ovn-controller has a control socket, but doesn't answer", "dir", p.dir)
	}
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		go p.serve(ctx, conn)
	}
}

func (p appctlProxy) awaitOVNController(ctx context.Context) (answers bool, err error) {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		_, err := p.ask(ctx, "version")
		isHidden := errors.Is(err, errNoControlSocket) || errors.Is(err, fs.ErrPermission)
		if err == nil || !isHidden && time.Since(began) >= silentSocketPatience {
			return err == nil, nil
		}
		if attempt == 0 {
			p.log.Info("waiting for ovn-controller", "err", err)
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return false, err
		}
	}
}

// serve answers one request. It passes on only the command's name, so that no argument reaches ovn-controller.
func (p appctlProxy) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(appctlTimeout))
	var request appctlMessage
	if err := json.NewDecoder(io.LimitReader(conn, maxAppctlRequest)).Decode(&request); err != nil {
		return
	}
	reply, err := p.ask(ctx, request.Method)
	if err != nil {
		reply.Error = strings.ReplaceAll(err.Error(), "\n", "; ") // The node daemon quotes it on one line.
	}
	reply.ID = request.ID
	_ = json.NewEncoder(conn).Encode(reply) // The client may have stopped waiting.
}

// ask sends a command to the first control socket that answers. A killed ovn-controller leaves its socket behind.
func (p appctlProxy) ask(ctx context.Context, command string) (appctlMessage, error) {
	if !slices.Contains(proxiedCommands, command) {
		return appctlMessage{}, fmt.Errorf("the proxy passes only the commands %q", proxiedCommands)
	}
	sockets, err := filepath.Glob(filepath.Join(p.dir, "ovn-controller.*ctl"))
	if len(sockets) == 0 {
		return appctlMessage{}, fmt.Errorf("no ovn-controller answers in %s: %w", p.dir, errors.Join(errNoControlSocket, err))
	}
	var errs []error
	for _, socket := range sockets {
		reply, err := sendAppctl(ctx, socket, command)
		if err == nil {
			return reply, nil
		}
		errs = append(errs, err)
	}
	return appctlMessage{}, fmt.Errorf("no ovn-controller answers: %w", errors.Join(errs...))
}

func sendAppctl(ctx context.Context, socket, command string) (reply appctlMessage, err error) {
	ctx, cancel := context.WithTimeout(ctx, appctlTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return reply, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := json.NewEncoder(conn).Encode(map[string]any{"id": 0, "method": command, "params": []string{}}); err != nil {
		return reply, err
	}
	err = json.NewDecoder(conn).Decode(&reply)
	return reply, err
}
