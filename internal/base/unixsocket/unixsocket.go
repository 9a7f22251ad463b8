// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package unixsocket makes the sockets that daemons listen on.
package unixsocket

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Listen creates a socket that only root and this process's user can use. It replaces a socket on
// which nobody listens any more. It creates the directory if necessary, for the same users only.
func Listen(path string) (*net.UnixListener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("directory of the socket: %w", err)
	}
	if conn, err := net.Dial("unix", path); err == nil {
		return nil, errors.Join(fmt.Errorf("socket %s: another daemon listens there", path), conn.Close())
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("stale socket: %w", err)
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("socket: %w", err), listener.Close())
	}
	return listener, nil
}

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

// CheckPeer returns an error unless the process at the other end runs as root, or as this process's
// user. The socket's mode alone is not enough, since somebody can have changed it.
func CheckPeer(conn *net.UnixConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		peer, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if credErr != nil {
		return fmt.Errorf("identify the caller: %w", credErr)
	}
	if peer.Uid != 0 && int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("process %d runs as user %d, but only root may call", peer.Pid, peer.Uid)
	}
	return nil
}
