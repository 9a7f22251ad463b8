// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// silentConn is a Conn that receives nothing.
type silentConn struct{}

func (silentConn) Send([]byte) error             { return nil }
func (silentConn) SelectFamily(netip.Addr) error { return nil }

func (silentConn) Receive(ctx context.Context) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestDroppedFramesAreFree polls every 10 ms at a port that opens after a second.
func TestDroppedFramesAreFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, err := framebudget.New(0, nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx := framebudget.For(framebudget.NewContext(t.Context(), budget), "physnet", "default")
		watch, end := context.WithCancelCause(ctx)
		defer end(nil)
		start := time.Now()
		var sent []time.Duration
		send := func() error {
			sent = append(sent, time.Since(start))
			if time.Since(start) >= time.Second {
				end(ErrFrameLeft)
			}
			return nil
		}
		requests := Retransmitter{Egress: &EgressWatch{ctx: watch}}
		for time.Since(start) < 2*time.Second {
			err := requests.Transmit(ctx, silentConn{}, send, 10*time.Millisecond, func([]byte) bool { return true })
			if !errors.Is(err, ErrNoAnswer) {
				t.Fatal(err)
			}
		}
		dropped := slices.IndexFunc(sent, func(after time.Duration) bool { return after >= time.Second })
		if passed := len(sent) - dropped; dropped != 100 || passed > 8 {
			t.Errorf("%d requests were dropped and %d passed, want 100 and at most 8", dropped, passed)
		}
	})
}

// TestQueuedFrameIsNotRepeated polls every 10 ms on a busy node, whose switch forwards the first frame after 200 ms.
func TestQueuedFrameIsNotRepeated(t *testing.T) {
	t.Run("with an egress watch", func(t *testing.T) { testQueuedFrame(t, &EgressWatch{ctx: t.Context()}) })
	t.Run("without one", func(t *testing.T) { testQueuedFrame(t, nil) })
}

func testQueuedFrame(t *testing.T, egress *EgressWatch) {
	synctest.Test(t, func(t *testing.T) {
		budget, err := framebudget.New(0, nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx := framebudget.Busy(framebudget.For(framebudget.NewContext(t.Context(), budget), "physnet", "default"))
		untilReply, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		requests := Retransmitter{Egress: egress}
		ask := func(ctx context.Context) error {
			return requests.Transmit(ctx, silentConn{}, func() error { return nil }, 10*time.Millisecond, func([]byte) bool { return true })
		}
		for errors.Is(ask(untilReply), ErrNoAnswer) {
		}
		if requests.Sent() != 1 {
			t.Errorf("%d requests were sent while the first was queued, want 1", requests.Sent())
		}
		// If the switch has dropped the frame after all, the sender asks again.
		if err := ask(ctx); !errors.Is(err, ErrNoAnswer) || requests.Sent() != 2 {
			t.Errorf("got %v after %d requests, want no answer to 2", err, requests.Sent())
		}
	})
}
