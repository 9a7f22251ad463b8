// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"errors"
	"fmt"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

var (
	// ErrNotNetns reports that the path of a network namespace leads to something
	// else: the namespace is gone, but its mount point was left behind.
	ErrNotNetns = errors.New("not a network namespace")
	// ErrNetnsReplaced reports that the path now leads to another network namespace.
	ErrNetnsReplaced = errors.New("the path now belongs to another network namespace")
)

// InNetns runs do in the network namespace at path, and returns the identity of that namespace. It works like
// WithNetNSPath of CNI's package ns, but starts no goroutine and thread, which would take longer than do itself. If
// wanted is not empty and the path leads to another namespace, the error is ErrNetnsReplaced.
func InNetns(path string, wanted NetnsInode, do func() error) (NetnsInode, error) {
	target, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", err
	}
	defer unix.Close(target)
	var s unix.Stat_t
	if err := unix.Fstat(target, &s); err != nil {
		return "", err
	}
	found := InodeOf(s)
	if wanted != "" && found != wanted {
		return "", ErrNetnsReplaced
	}
	runtime.LockOSThread()
	own, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		return "", fmt.Errorf("get own netns: %w", err)
	}
	defer own.Close()
	if err := unix.Setns(target, unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		if errors.Is(err, unix.EINVAL) {
			err = ErrNotNetns
		}
		return "", fmt.Errorf("enter netns: %w", err)
	}
	defer func() {
		if back := netns.Set(own); back != nil {
			// Whatever the caller did from now on would happen in the wrong
			// namespace. The thread stays locked, so it ends with the goroutine.
			panic(panics.Fatal(fmt.Sprintf("can't leave netns %s: %v", path, back)))
		}
		runtime.UnlockOSThread()
	}()
	return found, do()
}

// NetnsInode identifies a network namespace by its inode. The inode numbers of deleted namespaces are reused. The empty
// NetnsInode is the process's own namespace.
type NetnsInode string

// InodeOf returns the identity of the network namespace whose file has the status s.
func InodeOf(s unix.Stat_t) NetnsInode { return NetnsInode(fmt.Sprintf("%d:%d", s.Dev, s.Ino)) }
