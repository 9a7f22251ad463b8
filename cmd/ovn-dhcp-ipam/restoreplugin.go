// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// pluginCheckInterval is the time between two checks of the CNI plugin's files. A repair takes two checks.
const pluginCheckInterval = 2 * time.Second

// runRestorePlugin keeps what runInstall has installed. It has a container of its own, because the container runtime runs the files
// of that directory on the host. The node daemon, which reads untrusted frames, must not be able to write them.
func runRestorePlugin(ctx context.Context, args []string) error {
	flags := newFlags("restore-plugin", "Watch the CNI plugin in the container runtime's plugin directory, and install it again if it is deleted or damaged.\nrestore-plugin overwrites neither another program nor another version of the plugin.")
	flags.addPluginType()
	folder := flags.addPluginFolder()
	log, err := flags.parse(args)
	if err != nil {
		return err
	}
	source, err := shippedPlugin()
	if err != nil {
		return err
	}
	original, err := installation.ReadPluginFile(source)
	if err != nil {
		return fmt.Errorf("read the CNI plugin: %w", err)
	}
	var watches []*pluginWatch
	for _, name := range pluginNames(flags.pluginType) {
		path := filepath.Join(*folder, name)
		watches = append(watches, &pluginWatch{path: path, source: source, original: original, log: log.With("path", path)})
	}
	return whileMounted([]string{*folder}, func(ctx context.Context) error {
		for {
			for _, watch := range watches {
				watch.check()
			}
			if err := backoff.Sleep(ctx, pluginCheckInterval); err != nil {
				return err
			}
		}
	})(ctx)
}

// A pluginWatch keeps the plugin under one of its names.
type pluginWatch struct {
	path, source string
	original     installation.PluginFile
	log          *slog.Logger

	// seen is the file at the last check. It is nil before the first one.
	seen *fileVersion
	// isSettled says that nothing needs to be done until the file changes.
	isSettled bool
	// isCeded says that another program has had the name since our plugin last did. Only its owner may put a file there again.
	isCeded     bool
	hasReported bool
}

// A fileVersion changes whenever a file is written, replaced or gets another mode. It is zero for a missing file.
type fileVersion struct {
	inode   uint64
	size    int64
	changed unix.Timespec
}

func versionOf(path string) fileVersion {
	var stat unix.Stat_t
	if unix.Lstat(path, &stat) != nil {
		return fileVersion{}
	}
	return fileVersion{stat.Ino, stat.Size, stat.Ctim}
}

// check judges a file only when it has been the same at two checks, because one that is being copied looks damaged.
func (w *pluginWatch) check() {
	now := versionOf(w.path)
	if w.seen == nil || *w.seen != now {
		w.seen, w.isSettled, w.hasReported = &now, false, false
		return
	}
	if w.isSettled {
		return
	}
	err := w.settle()
	w.isSettled = err == nil
	if err != nil && !w.hasReported {
		w.log.Error("can't restore the CNI plugin, so new pods may not start; trying again", "err", err)
		w.hasReported = true
	}
}

func (w *pluginWatch) settle() error {
	file, err := installation.ReadPluginFile(w.path)
	if err != nil {
		return err
	}
	switch state := file.State(w.original); {
	case state == installation.PluginOurs:
		w.isCeded = false
	case state == installation.PluginForeign:
		w.isCeded = true
		w.log.Warn("another program has the CNI plugin's name, and stays as it is")
	case w.isCeded:
		w.log.Warn("not restoring the CNI plugin, because another program has had its name; to install the plugin, restart this pod", "file", state)
	default:
		if err := install(w.source, w.path); err != nil {
			return err
		}
		w.log.Warn("restored the CNI plugin", "file", state)
		// If the file is deleted again before the next check, that check sees no change.
		w.seen = nil
	}
	return nil
}
