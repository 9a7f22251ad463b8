// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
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
	err = wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
		err := c.Ready()
		return err != nil && strings.Contains(err.Error(), endpoint), nil
	})
	if err != nil {
		t.Errorf("Ready = %v, want an error with %s", c.Ready(), endpoint)
	}
}
