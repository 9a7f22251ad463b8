// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
)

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
