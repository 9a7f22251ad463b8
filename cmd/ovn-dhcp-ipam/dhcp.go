// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/pflag"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp/cnirpc"
)

// probeUsage is the help of the flag --probe.
const probeUsage = "check a pod's new address with ARP, and decline it if another host uses it; the check adds half a second to the pod's start"

// These are the help of flags that have one name in our command line, and another in the stock daemon's.
const (
	socketUsage       = "Unix `socket` to listen on"
	hostPrefixUsage   = "`directory` where the host's root filesystem is mounted; prepended to the paths of the socket and of network namespaces"
	leaseTimeoutUsage = "how long a pod may wait for its lease"
)

// dhcpOptions holds the flags of the command dhcp.
type dhcpOptions struct {
	cnirpc.Config
	socket, pidFile string
	metrics         *metricsServer
}

// parseDHCPFlags parses our own command line, or the stock daemon's if args begin with "daemon". The two don't share
// their flags, because --timeout means something else in each.
func parseDHCPFlags(args []string) (*dhcpOptions, error) {
	o := &dhcpOptions{}
	flags := newFlags("dhcp", "Run a replacement for the CNI dhcp plugin's daemon. systemd can start this daemon by socket activation. As \"dhcp daemon\", this command takes the stock daemon's flags.")
	timeoutFlag := "timeout"
	isStock := len(args) > 0 && args[0] == stockCommand
	if isStock {
		timeoutFlag = "resendtimeout"
		flags.set.Init("dhcp "+stockCommand, pflag.ContinueOnError)
		o.addStockFlags(flags.set)
	} else {
		flags.set.StringVar(&o.socket, "socket", cnirpc.DefaultSocket, socketUsage)
		flags.set.StringVar(&o.HostPrefix, "host-prefix", "", hostPrefixUsage)
		flags.set.DurationVar(&o.Timeout, timeoutFlag, 45*time.Second, leaseTimeoutUsage)
	}
	flags.set.StringVar(&o.StateDir, "state-dir", "/var/lib/ovn-dhcp-ipam/dhcp", "`directory` that stores leases")
	flags.addMaxFrameRate(&o.MaxFrameRate)
	flags.set.BoolVar(&o.Probe, "probe", false, probeUsage)
	o.metrics = flags.addMetrics()
	o.Metrics = o.metrics.registry
	if isStock {
		args = args[1:]
	}
	var err error
	if o.Log, err = flags.parse(args); err != nil {
		return nil, err
	}
	if o.Timeout <= 0 {
		return nil, fmt.Errorf("flag --%s: %v: must be more than 0", timeoutFlag, o.Timeout)
	}
	o.socket = cmp.Or(o.socket, cnirpc.DefaultSocket)
	o.metrics.log = o.Log
	return o, nil
}

// runDHCP runs the daemon for the CNI plugin dhcp.
func runDHCP(ctx context.Context, args []string) error {
	o, err := parseDHCPFlags(args)
	if err != nil {
		return err
	}
	server, err := cnirpc.New(o.Config)
	if err != nil {
		return err
	}
	// The daemon's pod has no readiness probe, so only an exit stops a rollout. On a host, the directory may really be gone.
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		if err := server.CheckMounts(); err != nil {
			return err
		}
	}
	listener, err := cnirpc.Listen(o.HostPrefix + o.socket)
	if err != nil {
		return err
	}
	// Only the daemon that has got the state directory and the socket may write the file.
	if o.pidFile != "" {
		if err := writePIDFile(o.pidFile); err != nil {
			return errors.Join(err, listener.Close())
		}
		defer os.Remove(o.pidFile)
	}
	o.metrics.live.Store(new(server.Live))
	return o.metrics.run(ctx, func(ctx context.Context) error { return server.Run(ctx, listener) })
}
