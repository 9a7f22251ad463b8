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
	set.Func("timeout", "`duration` for which a slow DHCP server may leave the request for its offer unanswered; it has about 6s in any case", positiveDuration(&o.Retransmission.RequestTimeout))
	set.Func("resendmax", "longest `duration` between two requests while no DHCP server answers (default: about 4s)", positiveDuration(&o.Retransmission.LongestDiscoverWait))
}

func positiveDuration(value *time.Duration) func(string) error {
	return func(text string) (err error) {
		if *value, err = time.ParseDuration(text); err == nil && *value <= 0 {
			return errors.New("must be more than 0")
		}
		return err
	}
}

// writePIDFile writes the process ID to a file, in the stock daemon's format.
func writePIDFile(path string) error {
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
		return fmt.Errorf("flag --pidfile: %w", err)
	}
	return nil
}
