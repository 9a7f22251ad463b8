// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"testing"
	"testing/synctest"
)

// silentHost is a client whose server never answers.
type silentHost struct {
	HostClient
	returned chan struct{}
}

func (h silentHost) Echo(ctx context.Context) error {
	<-ctx.Done()
	close(h.returned)
	return ctx.Err()
}

// TestProbeReleasesHostClient matters because libovsdb's Disconnect and Close wait for each call.
func TestProbeReleasesHostClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := silentHost{returned: make(chan struct{})}
		h, err := NewHost(Config{Database: serverDatabase()}, client)
		if err != nil {
			t.Fatal(err)
		}
		if h.Reach(t.Context()) == nil {
			t.Error("Reach = nil for a silent server")
		}
		synctest.Wait()
		select {
		case <-client.returned:
		default:
			t.Fatal("Echo outlasts the probe")
		}
	})
}
