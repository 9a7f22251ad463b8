// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// TestProxyOfKilledOVN starts the sidecar after ovn-controller was killed, as in a rollout. Only without any
// control socket may the node daemon conclude that it can't check.
func TestProxyOfKilledOVN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := appctlProxy{dir: t.TempDir(), log: slog.New(slog.DiscardHandler)}
		await := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := p.awaitOVNController(ctx)
			return err
		}
		if err := await(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a socket, the wait has ended with %v", err)
		}
		stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(p.dir, "ovn-controller.1.ctl")})
		if err != nil {
			t.Fatal(err)
		}
		stale.SetUnlinkOnClose(false)
		stale.Close()
		if err := await(); err != nil {
			t.Errorf("with a stale socket, the wait has ended with %v", err)
		}
		want := "no ovn-controller answers: dial unix " + stale.Addr().String() + ": connect: connection refused"
		if _, err := p.ask(t.Context(), "version"); err == nil || err.Error() != want {
			t.Errorf("with a stale socket, the error is %q, want %q", err, want)
		}
	})
}
