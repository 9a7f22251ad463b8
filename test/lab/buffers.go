// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// largeBuffer is the size of a receive buffer that holds about a minute of small pings. The kernel's default holds
// less than three seconds of them.
const largeBuffer = 4 << 20

// EnlargeSwitchBuffers enlarges the buffers of the ports that the lab's switches have now. The userspace datapath reads
// each port through a socket, and has no setting for that socket's buffer.
func (l *Lab) EnlargeSwitchBuffers() error {
	for _, d := range l.switches() {
		d.mu.Lock()
		pid := d.process.Pid
		d.mu.Unlock()
		if err := enlargeBuffers(pid); err != nil {
			return fmt.Errorf("enlarge the receive buffers of %s: %w", d.name, err)
		}
	}
	return nil
}

// switches returns the lab's running instances of ovs-vswitchd.
func (l *Lab) switches() []*daemon {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.daemons), func(d *daemon) bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.stopping.Load() || filepath.Base(d.name) != "ovs-vswitchd"
	})
}

// enlargeBuffers enlarges the receive buffers of all sockets of a process.
func enlargeBuffers(pid int) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(process)
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		number, err := strconv.Atoi(entry.Name())
		if err != nil {
			return err
		}
		err = enlargeBuffer(process, number)
		// The process may have closed the descriptor meanwhile, and not every descriptor is a socket.
		if err != nil && !errors.Is(err, unix.EBADF) && !errors.Is(err, unix.ENOTSOCK) {
			return err
		}
	}
	return nil
}

// enlargeBuffer enlarges the receive buffer of one descriptor of the process that a pidfd refers to.
func enlargeBuffer(process, number int) error {
	socket, err := unix.PidfdGetfd(process, number, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	err = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, largeBuffer)
	if errors.Is(err, unix.EPERM) {
		// In a rootless container, net.core.rmem_max is the limit.
		return unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUF, largeBuffer)
	}
	return err
}
