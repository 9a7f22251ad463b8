// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp/cnirpc"
)

// stockCommand is the first argument of the stock daemon, the program dhcp of github.com/containernetworking/plugins.
const stockCommand = "daemon"

// stockResendTimeout is the stock daemon's default for -resendtimeout.
const stockResendTimeout = 208 * time.Second

// addStockFlags adds the flags of the stock daemon (plugins/ipam/dhcp/main.go), with their defaults.
func (o *dhcpOptions) addStockFlags(set *pflag.FlagSet) {
	set.StringVar(&o.socket, "socketpath", cnirpc.DefaultSocket, socketUsage)
	set.StringVar(&o.HostPrefix, "hostprefix", "", hostPrefixUsage)
	set.DurationVar(&o.Timeout, "resendtimeout", stockResendTimeout, leaseTimeoutUsage)
	set.BoolVar(&o.Broadcast, "broadcast", false, "ask DHCP servers to broadcast their answers from a pod's first request on, and not only when it is repeated")
	set.Func("pidfile", "absolute path of a `file` that holds the daemon's process ID while it runs", func(path string) error {
		if path != "" && !filepath.IsAbs(path) {
			return errors.New("must be an absolute path")
		}
		o.pidFile = path
		return nil
	})
	for _, name := range []string{"timeout", "resendmax"} {
		set.Func(name, "not supported, because the `duration` between requests is fixed", func(string) error {
			return errors.New("this daemon repeats unanswered requests on a fixed schedule, which the flag can't change; " +
				"remove the flag, and use --resendtimeout to limit how long a pod waits for its lease")
		})
	}
}

// writePIDFile writes the process ID to a file, in the stock daemon's format.
func writePIDFile(path string) error {
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
		return fmt.Errorf("flag --pidfile: %w", err)
	}
	return nil
}
