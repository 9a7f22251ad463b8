// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package card

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A DriverWatcher records each change of a device's driver, from the kernel's uevents. The kernel queues
// a uevent before the change returns, so the watcher can't miss a change, however soon it is undone.
type DriverWatcher struct {
	device string
	socket int
}

// kernelUevents is the netlink group of the uevents that the kernel itself sends.
const kernelUevents = 1

// WatchDriver begins to record the changes of a device's driver.
func WatchDriver(device string) (*DriverWatcher, error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return nil, fmt.Errorf("open a socket for uevents: %w", err)
	}
	err = errors.Join(
		unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20),
		unix.Bind(socket, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: kernelUevents}),
	)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("subscribe to uevents: %w", err), unix.Close(socket))
	}
	return &DriverWatcher{device: device, socket: socket}, nil
}

// Changes returns the changes since the last call, each as "unbind" or "bind DRIVER". It fails if the kernel has
// dropped a uevent.
func (w *DriverWatcher) Changes() ([]string, error) {
	var changes []string
	buffer := make([]byte, 8192)
	for {
		n, err := unix.Read(w.socket, buffer)
		if errors.Is(err, unix.EAGAIN) {
			return changes, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read uevents: %w", err)
		}
		event := ueventFields(string(buffer[:n]))
		if event["PCI_SLOT_NAME"] == w.device && slices.Contains([]string{"bind", "unbind"}, event["ACTION"]) {
			changes = append(changes, strings.TrimSpace(event["ACTION"]+" "+event["DRIVER"]))
		}
	}
}

// Close ends the recording.
func (w *DriverWatcher) Close() error { return unix.Close(w.socket) }

func ueventFields(event string) map[string]string {
	fields := map[string]string{}
	for field := range strings.SplitSeq(event, "\x00") {
		key, value, _ := strings.Cut(field, "=")
		fields[key] = value
	}
	return fields
}
