// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

// errTurn ends the wait of a retransmission that may be sent now.
var errTurn = errors.New("turn to send")

// series is a frame and its retransmissions, which are sent within the budget of their context.
type series struct {
	last time.Time // when the last frame was sent
	sent int
	// egress, if not nil, makes retransmissions free until a frame has left the node.
	egress *egressWatch
}

// transmit calls send when the budget allows, and then receives like await. A retransmission that gets no turn
// within wait is skipped, so that a busy node doesn't stretch timeouts. Answers to earlier frames count meanwhile.
func (s *series) transmit(ctx context.Context, c conn, send func() error, wait time.Duration, take func(frame []byte) bool) error {
	if err := s.awaitTurn(ctx, c, wait, take); !errors.Is(err, errTurn) {
		return err
	}
	s.last = time.Now()
	s.sent++
	if err := send(); err != nil {
		return err
	}
	return await(ctx, c, wait, take)
}

// awaitTurn returns errTurn if the frame is to be sent, and otherwise what await returns.
func (s *series) awaitTurn(ctx context.Context, c conn, wait time.Duration, take func(frame []byte) bool) error {
	if s.last.IsZero() {
		if err := framebudget.Wait(ctx); err != nil {
			return err
		}
		return errTurn
	}
	if s.egress != nil {
		if !s.egress.hasLeft() {
			return errTurn
		}
		// The port is open, so the answer is probably on its way.
		if err := await(ctx, c, arpWait-time.Since(s.last), take); !errors.Is(err, errUnanswered) {
			return err
		}
	}
	account := framebudget.From(ctx)
	if account.IsPersistent() {
		wait = math.MaxInt64
	}
	queued, end := context.WithCancelCause(ctx)
	defer end(nil)
	withdraw := account.Request(s.last, func() { end(errTurn) })
	defer withdraw()
	if err := context.Cause(queued); err != nil {
		return err
	}
	return await(queued, c, wait, take)
}

// bestEffort returns a send function for transmit, which treats an error like a lost frame unless the link is gone.
func bestEffort(c conn, frame []byte) func() error {
	return func() error {
		if err := c.send(frame); linkGone(err) {
			return fmt.Errorf("sending: %w", err)
		}
		return nil
	}
}

// sendOnce sends a frame that is neither answered nor repeated.
func sendOnce(ctx context.Context, c conn, frame []byte) error {
	if err := framebudget.Wait(ctx); err != nil {
		return err
	}
	return c.send(frame)
}
