// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// idleSource has no objects, and never syncs.
type idleSource struct{ Source }

func (idleSource) Run(ctx context.Context, _ func(kind, namespace, name string), _ func()) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestReadyNamesTheServerThatFails(t *testing.T) {
	endpoint := "unix:" + filepath.Join(t.TempDir(), "nb.sock")
	c, err := New(Config{Source: idleSource{}, NB: endpoint, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- c.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	poll.Eventually(t, func() error {
		err := c.Ready()
		if err == nil || !strings.Contains(err.Error(), endpoint) {
			return fmt.Errorf("got %v from Ready, want an error with %s", err, endpoint)
		}
		return nil
	})
}
