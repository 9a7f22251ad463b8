// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp/cnirpc"
)

// probeUsage is the help of the flag --probe.
const probeUsage = "check a pod's new address with ARP, and decline it if another host uses it; the check adds half a second to the pod's start"

// runDHCP runs the daemon for the CNI plugin dhcp.
func runDHCP(ctx context.Context, args []string) error {
	flags := newFlags("dhcp", "Run a replacement for the CNI dhcp plugin's daemon (\"dhcp daemon\"). systemd can start this daemon by socket activation.")
	var socket string
	var cfg cnirpc.Config
	flags.set.StringVar(&socket, "socket", cnirpc.DefaultSocket, "Unix `socket` to listen on")
	flags.set.StringVar(&cfg.HostPrefix, "host-prefix", "", "`directory` where the host's root filesystem is mounted; prepended to the paths of the socket and of network namespaces")
	flags.set.StringVar(&cfg.StateDir, "state-dir", "/var/lib/ovn-dhcp-ipam/dhcp", "`directory` that stores leases")
	flags.set.DurationVar(&cfg.Timeout, "timeout", 45*time.Second, "how long a pod may wait for its lease")
	flags.addMaxFrameRate(&cfg.MaxFrameRate)
	flags.set.BoolVar(&cfg.Probe, "probe", false, probeUsage)
	metrics := flags.addMetrics()
	cfg.Metrics = metrics.registry
	var err error
	if cfg.Log, err = flags.parse(args); err != nil {
		return err
	}
	if cfg.Timeout <= 0 {
		return fmt.Errorf("flag --timeout: %v: must be more than 0", cfg.Timeout)
	}
	server, err := cnirpc.New(cfg)
	if err != nil {
		return err
	}
	// The daemon's pod has no readiness probe, so only an exit stops a rollout. On a host, the directory may really be gone.
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		if err := server.CheckMounts(); err != nil {
			return err
		}
	}
	listener, err := cnirpc.Listen(cfg.HostPrefix + socket)
	if err != nil {
		return err
	}
	metrics.log = cfg.Log
	return metrics.run(ctx, func(ctx context.Context) error { return server.Run(ctx, listener) })
}
