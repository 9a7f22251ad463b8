// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package unixsocket

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
)

// ListenFor is like Listen, but accepts only callers that pass CheckPeer. address is a path or, if
// it begins with @, an abstract address (unix(7)), which needs no file system.
func ListenFor(address string, log *slog.Logger) (net.Listener, error) {
	if !strings.HasPrefix(address, "@") {
		l, err := Listen(address)
		if err != nil {
			return nil, err
		}
		l.SetUnlinkOnClose(false)
		return owned{Listener: trusted{l, log}, unlink: unlinker(address)}, nil
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: address, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	return trusted{l, log}, nil
}

// owned is a listener that removes its socket when it is closed.
type owned struct {
	net.Listener
	unlink func()
}

// Close unlinks first: while the socket is open, no other file can get its inode.
func (l owned) Close() error {
	l.unlink()
	return l.Listener.Close()
}

// unlinker returns a function that removes the socket at path, unless another program has put its own there
// meanwhile, as ovnkube-node does when it starts. After an error the socket stays, and the next Listen replaces it.
func unlinker(path string) func() {
	ours, _ := os.Lstat(path)
	return sync.OnceFunc(func() {
		if now, _ := os.Lstat(path); os.SameFile(now, ours) {
			_ = os.Remove(path)
		}
	})
}

// trusted closes connections that don't pass CheckPeer.
type trusted struct {
	*net.UnixListener
	log *slog.Logger
}

// Accept returns the next connection that passes CheckPeer.
func (l trusted) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if err = CheckPeer(conn); err == nil {
			return conn, nil
		}
		l.log.Warn("call refused", "err", errors.Join(err, conn.Close()))
	}
}
