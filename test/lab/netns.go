// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// AddNetns makes a network namespace, as a container runtime does for a pod, with its loopback device
// up. It returns the namespace's path, which is valid in every node. Another lab can use the same name.
func (l *Lab) AddNetns(name string) (path string, err error) {
	full := l.netnsName(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	path = l.NetnsPath(name)
	if err := unix.Mknod(path, unix.S_IFREG, 0); err != nil {
		return "", fmt.Errorf("add network namespace %s: %w", path, err)
	}
	if err := mountNewNetns(path); err != nil {
		return "", errors.Join(fmt.Errorf("add network namespace %s: %w", path, err), os.Remove(path))
	}
	l.pods[full] = true
	return path, nil
}

func mountNewNetns(path string) error {
	n, err := newNamespace()
	if err != nil {
		return err
	}
	defer n.close()
	return unix.Mount(n.path(), path, "", unix.MS_BIND, "")
}

// NetnsPath returns the path of the network namespace of this name.
func (l *Lab) NetnsPath(name string) string { return filepath.Join(netnsDir, l.netnsName(name)) }

// DelNetns removes the path of a network namespace. It doesn't end the processes in the
// namespace, which exists until they end.
func (l *Lab) DelNetns(name string) error {
	full := l.netnsName(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := deleteNetns(full); err != nil {
		return err
	}
	delete(l.pods, full)
	return nil
}

// InNetns returns a command that runs in a network namespace of AddNetns. It ends with ctx or with the lab.
func (l *Lab) InNetns(ctx context.Context, netns, name string, args ...string) *exec.Cmd {
	return nsenter(ctx, []string{"--net=" + l.NetnsPath(netns)}, name, args)
}

// netnsName returns a name that differs from those of other labs.
func (l *Lab) netnsName(name string) string {
	return strings.TrimLeft(filepath.Base(l.Dir), ".") + "-" + name
}

func deleteNetns(full string) error {
	path := filepath.Join(netnsDir, full)
	_ = unix.Unmount(path, unix.MNT_DETACH) // If it stays mounted, the removal fails.
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("delete network namespace: %w", err)
	}
	return nil
}
