// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp/cnirpc"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestDHCPCommandLines(t *testing.T) {
	type settings struct {
		socket, hostPrefix, pidFile string
		timeout                     time.Duration
		broadcast                   bool
	}
	for line, want := range map[string]settings{
		"": {socket: cnirpc.DefaultSocket, timeout: 45 * time.Second},
		"--socket /s --host-prefix /host --timeout 8s": {socket: "/s", hostPrefix: "/host", timeout: 8 * time.Second},
		"daemon":                        {socket: cnirpc.DefaultSocket, timeout: 208 * time.Second},
		"daemon -socketpath= -pidfile=": {socket: cnirpc.DefaultSocket, timeout: 208 * time.Second},
		"daemon -broadcast -hostprefix=-pidfile -log-level warn":                                 {cnirpc.DefaultSocket, "-pidfile", "", 208 * time.Second, true},
		"daemon -socketpath /s -hostprefix /host --resendtimeout 8s -broadcast=true -pidfile /p": {"/s", "/host", "/p", 8 * time.Second, true},
	} {
		o, err := parseDHCPFlags(strings.Fields(line))
		if err != nil {
			t.Errorf("%q: %v", line, err)
			continue
		}
		if got := (settings{o.socket, o.HostPrefix, o.pidFile, o.Timeout, o.Broadcast}); got != want {
			t.Errorf("%q gives %+v, want %+v", line, got, want)
		}
	}
}

func TestStockRetransmissionFlags(t *testing.T) {
	o, err := parseDHCPFlags(strings.Fields("daemon -timeout 2s -resendmax 8s"))
	if err != nil {
		t.Fatal(err)
	}
	if r := o.Retransmission; r.RequestTimeout != 2*time.Second || r.LongestDiscoverWait != 8*time.Second || o.Timeout != stockResendTimeout {
		t.Errorf("got %+v, and %v for a lease", r, o.Timeout)
	}
}

func TestDHCPCommandLineErrors(t *testing.T) {
	for line, want := range map[string]string{
		"daemon -timeout 2":        `"2" for "--timeout" flag: time: missing unit`,
		"daemon -resendmax 0s":     `"0s" for "--resendmax" flag: must be more than 0`,
		"daemon -resendtimeout 0s": "flag --resendtimeout: 0s: must be more than 0",
		"daemon -pidfile dhcp.pid": `"dhcp.pid" for "--pidfile" flag: must be an absolute path`,
		"daemon -socket /s":        `in -socket; see "ovn-dhcp-ipam dhcp daemon --help"`,
		"-socketpath /s":           `in -socketpath; see "ovn-dhcp-ipam dhcp --help"`,
		"-hostprefix /host":        `; see "ovn-dhcp-ipam dhcp --help"`,
		"--timeout 0s":             "flag --timeout: 0s: must be more than 0",
		"--probe daemon":           `unexpected argument "daemon"`,
	} {
		if _, err := parseDHCPFlags(strings.Fields(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v, want %q", line, err, want)
		}
	}
}

// TestDHCPRunsWithStockCommandLine checks the socket and the pid file, which a second daemon must leave alone.
func TestDHCPRunsWithStockCommandLine(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	pidFile := filepath.Join(dir, "pid")
	args := []string{"daemon", "-hostprefix", dir, "-socketpath", "/s", "-pidfile", pidFile, "--state-dir", filepath.Join(dir, "state")}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- runDHCP(ctx, args) }()
	hasPID := func() error {
		data, err := os.ReadFile(pidFile)
		if err == nil && string(data) != strconv.Itoa(os.Getpid()) {
			return errors.New("the pid file holds " + strconv.Quote(string(data)))
		}
		return err
	}
	poll.Eventually(t, hasPID)
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()

	if err := runDHCP(ctx, args); err == nil {
		t.Error("a second daemon has run with the same state directory")
	}
	if err := hasPID(); err != nil {
		t.Errorf("after a second daemon has failed: %v", err)
	}

	stop()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	for _, path := range []string{socket, pidFile} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left: %v", path, err)
		}
	}
}
