// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
)

// mountCheckInterval is the time between two checks of the mounted directories.
const mountCheckInterval = time.Second

// whileMounted returns a function that calls run, and ends it with an error if the host removes one of the mounted
// directories. systemd does that when it stops a service with a RuntimeDirectory. A container keeps the removed
// directory and never sees the new one, so the process has to exit: the next container mounts the new directory.
func whileMounted(directories []string, run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		watched := make(chan error)
		go func() {
			err := watchMounts(ctx, directories)
			cancel()
			watched <- err
		}()
		err := run(ctx)
		cancel()
		return cmp.Or(<-watched, err)
	}
}

// watchMounts returns an error when one of the directories is a dead mount, and nil when ctx ends.
func watchMounts(ctx context.Context, directories []string) error {
	ticker := time.NewTicker(mountCheckInterval)
	defer ticker.Stop()
	previous := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		// An ordinary directory has no links for a moment while it is being removed, so one check is not enough.
		removed := firstUnlinked(directories)
		if removed != "" && removed == previous {
			return fmt.Errorf("the host has removed the directory that is mounted at %s; exiting, so that the next container mounts the new one", removed)
		}
		previous = removed
	}
}

// firstUnlinked returns the first directory that has been removed but can still be reached, which only a mount
// makes possible. It returns "" if there is none.
func firstUnlinked(directories []string) string {
	for _, directory := range directories {
		var stat unix.Stat_t
		err := unix.Stat(directory, &stat)
		if err == nil && stat.Nlink == 0 {
			return directory
		}
	}
	return ""
}

// socketDirectories returns the directories of the Unix sockets in comma-separated lists of OVSDB endpoints.
func socketDirectories(lists ...string) []string {
	var directories []string
	for endpoint := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		socket, ok := strings.CutPrefix(strings.TrimSpace(endpoint), "unix:")
		if ok {
			directories = append(directories, filepath.Dir(socket))
		}
	}
	return directories
}

// nodeSocketDirectories returns the directories in which the node daemon looks for sockets of Open vSwitch and OVN.
func nodeSocketDirectories(cfg *cniserver.Config) []string {
	directories := socketDirectories(cfg.OVSDB)
	if cfg.OVNRunDir != "" {
		return append(directories, cfg.OVNRunDir)
	}
	if len(directories) == 0 {
		return nil
	}
	parent := filepath.Dir(directories[0])
	return append(directories, filepath.Join(parent, "ovn"), filepath.Join(parent, "ovn-ic"))
}
