// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync/atomic"

	"github.com/containernetworking/cni/pkg/invoke"
)

// dhcpPluginCheck finds out whether the node daemon can delegate leases to the CNI dhcp plugin. If it can't, the ADD of
// every pod fails, so the daemon must not be ready: that stops a rollout.
type dhcpPluginCheck struct {
	// plugin is empty if the daemon doesn't delegate. socket is empty if the plugin's daemon is not to be checked.
	plugin, socket string
	log            *slog.Logger

	// hasRun avoids starting a process for each readiness probe.
	hasRun atomic.Bool
	// logged is the text of the last result.
	logged atomic.Value
}

// ready returns why delegation can't work. It also logs each new reason, because the kubelet reports only the status
// code of a failed probe.
func (c *dhcpPluginCheck) ready(ctx context.Context) error {
	if c.plugin == "" {
		return nil
	}
	err := errors.Join(c.checkPlugin(ctx), c.checkDaemon(ctx))
	text := fmt.Sprint(err)
	if c.logged.Swap(text) != text && err != nil {
		c.log.Warn("the node daemon is not ready, because it can't delegate leases as --dhcp asks", "err", err)
	}
	return err
}

func (c *dhcpPluginCheck) checkPlugin(ctx context.Context) error {
	_, err := os.Stat(c.plugin)
	if errors.Is(err, fs.ErrNotExist) {
		c.hasRun.Store(false)
		return fmt.Errorf("the CNI dhcp plugin %s is missing: install it on the node, and mount its directory, which is paths.cniBin in the chart", c.plugin)
	}
	if c.hasRun.Load() {
		return nil
	}
	_, err = invoke.GetVersionInfo(ctx, c.plugin, nil)
	if err != nil {
		return fmt.Errorf("the CNI dhcp plugin %s doesn't run: %w; in the daemon's container, it must be a statically linked program", c.plugin, err)
	}
	c.hasRun.Store(true)
	return nil
}

func (c *dhcpPluginCheck) checkDaemon(ctx context.Context) error {
	if c.socket == "" {
		return nil
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", c.socket)
	if err != nil {
		return fmt.Errorf("the CNI dhcp plugin has no daemon: %w; run one, with dhcpPlugin.daemon=true in the chart, or name its socket in --dhcp-socket", err)
	}
	return conn.Close()
}
